/** The virtual hardware, as arguments for QEMU. None of them contains a tenant's text. */

import { MAX_CPUS, MAX_MEMORY_MIB, MIN_MEMORY_MIB } from '../actors/protocol.ts'
import type { Launch } from '../hypervisor.ts'
import { sha256 } from './disks.ts'
import { TenantError } from './errors.ts'
import type { QemuOptions } from './options.ts'
import { run } from './programs.ts'

const PROBE_TIMEOUT_MS = 10_000

function baseArguments(accelerator: QemuOptions['accelerator']): string[] {
  return [
    ['-nodefaults', '-no-user-config', '-display', 'none'],
    ['-sandbox', 'on,obsolete=deny,elevateprivileges=deny,spawn=deny,resourcecontrol=deny'],
    ['-machine', 'q35,sata=off', '-accel', accelerator],
    ['-cpu', accelerator === 'kvm' ? 'host' : 'max'],
  ].flat()
}

/** Runs the firmware under KVM until it looks for a disk. Opening /dev/kvm proves too little. */
export function kvmWorks(qemu: string): Promise<boolean> {
  const probe = '-machine graphics=off -serial stdio -boot reboot-timeout=0 -no-reboot'.split(' ')
  return run(qemu, [...baseArguments('kvm'), ...probe], AbortSignal.timeout(PROBE_TIMEOUT_MS)).then(
    (output) => output.includes('No bootable device'),
    () => false,
  )
}

export const RUN_ID = /^[0-9a-f]{32}$/

export function validate({ runId, cpus, memoryMiB }: Launch): void {
  if (!RUN_ID.test(runId)) throw new TenantError('a run ID must be 32 hexadecimal digits')
  if (!Number.isInteger(cpus) || cpus < 1 || cpus > MAX_CPUS) {
    throw new TenantError('a VM must have 1 to 255 CPUs')
  }
  if (!Number.isInteger(memoryMiB) || memoryMiB < MIN_MEMORY_MIB || memoryMiB > MAX_MEMORY_MIB) {
    throw new TenantError('a VM must have 16 MiB to 4 TiB of memory')
  }
}

/** QEMU must run in the run's directory, where it creates its sockets. */
export function qemuArguments(launch: Launch, name: string, path: string, options: QemuOptions) {
  // A host's page cache must not write to a shared disk after the VM has moved to another host.
  const cache = { direct: launch.disk.kind === 'shared' }
  const file = { driver: 'file', filename: path }
  const disk = { 'node-name': 'disk', driver: 'qcow2', backing: null, cache, file }
  const network = [
    ['-netdev', `tap,id=net,ifname=${tapName(name)},script=no,downscript=no`],
    ['-device', `virtio-net-pci,netdev=net,romfile=,mac=${macAddress('02', launch)}`],
  ]
  return [
    ['-name', name, '-S', '-no-shutdown', ...baseArguments(options.accelerator)],
    ['-smp', String(launch.cpus), '-m', `${launch.memoryMiB}M`],
    // Nothing could wake a suspended guest.
    ['-global', 'ICH9-LPC.disable_s3=1'],
    ['-device', 'pvpanic', '-action', 'panic=pause'],
    ['-blockdev', JSON.stringify(disk)],
    // An I/O error ends the run. File systems survive that better than failed writes.
    ['-device', 'virtio-blk-pci,drive=disk,bootindex=0,werror=stop,rerror=stop'],
    ['-serial', 'unix:console,server=on,wait=off', '-qmp', 'unix:qmp,server=on,wait=off'],
    ...(options.bridge === undefined ? [] : network),
  ].flat()
}

/** QEMU's own bridge helper is not used, because the sandbox forbids running programs. */
export function joinBridge(launch: Launch, name: string, bridge: string, signal: AbortSignal) {
  // A bridge takes the lowest address of its ports, so a high one leaves it unchanged.
  const settings = ['address', macAddress('fe', launch), 'master', bridge, 'up']
  return run('ip', ['link', 'set', 'dev', tapName(name), ...settings], signal)
}

function tapName(name: string): string {
  return `vmc${sha256(name).slice(0, 12)}`
}

function macAddress(firstByte: string, launch: Launch): string {
  return firstByte + sha256(launch.disk.id).slice(0, 10).replace(/../g, ':$&')
}
