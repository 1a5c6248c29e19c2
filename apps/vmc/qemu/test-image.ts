/** A bootable raw image for smoke checks and tests. */

/** Ctrl-D. The guest powers off when it reads this byte, or when its power button is pressed. */
export const POWER_OFF = 0x04

/** 16-bit x86 code, which the BIOS loads at 0x7c00. A label follows its hexadecimal offset. */
const CODE = `
  fa 31c0 8ed8 8ec0 8ed0 bc007c fc  ; cli; ds = es = ss = 0; sp = 0x7c00; cld
  ff06fc7d                          ; increment the boot counter at offset 0x1fc
  b80103 89e3 b90100 b600 cd13      ; BIOS: write this sector back to the boot disk
  ba0206 b80001 ef                  ; ACPI: enable the power button
  baf903 b001 ee e421 24ef e621     ; let input on COM1 raise IRQ 4, which ends hlt
  be007d                            ; si = the text at offset 0x100
  ac 84c0 7405 e84b00 ebf6          ; put each byte up to a zero
  a1fc7d e83100 b00d e83e00 b00a    ; decimal(counter); put(CR); al = LF
  e83900                            ; 4a echo: put(al)
  fa ba0006 ed f6c401 7513          ; 4d idle: cli; if the power button was pressed, go to off
  bafd03 ec a801 7504 fb f4 ebea    ; without input: sti; hlt; go to idle
  b2f8 ec 3c04 75e0                 ; al = input; unless it is POWER_OFF, go to echo
  ba0406 b80020 ef f4 ebfd          ; 6a off: enter the ACPI state S5; hlt
  31d2 b90a00 f7f1 52               ; 74 decimal: ax, dx = ax / 10, ax % 10; push dx
  85c0 7403 e8f1ff 58 0430          ; decimal(ax) unless it is 0; al = '0' + pop; continue in put
  50 bafd03 ec a820 74fb            ; 86 put: wait until COM1 can send
  58 b2f8 ee c3                     ; send al; return
`

/**
 * Returns an image that prints `GREETING\r\nboot N\r\n` on COM1 and then echoes its input. N counts
 * the boots of the disk from 1. Throws if the greeting has more than 240 bytes.
 */
export function bootSector(greeting: string): Uint8Array {
  if (Buffer.byteLength(greeting) > 240) throw new RangeError('the greeting exceeds 240 bytes')
  // The BIOS cannot read a disk that has less than one cylinder.
  const image = Buffer.alloc(2 ** 20)
  image.write(CODE.replace(/;.*|\s/g, ''), 'hex')
  image.write(`${greeting}\r\nboot `, 0x100)
  image.writeUInt16LE(0xaa55, 510)
  return image
}
