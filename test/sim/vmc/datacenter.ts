/** The truth of a simulated run of PlasmaVMC: which guests run where, and which disks exist. */

import type { ClientContext } from 'plasma-cluster/sim'
import type { Registration } from '../../../apps/vmc/actors/scheduler.ts'
import type { Registered } from '../../../apps/vmc/agent/environment.ts'
import type { Disk, Launch } from '../../../apps/vmc/hypervisor.ts'

const CAPACITY = { cpus: 3, memoryMiB: 1024 }
export const LEASE_MS = 1500

/** A disk's ID is its VM's key and a unique suffix. */
const vmOf = ({ id }: Disk): string => id.replace(/\/[^/]*$/, '')

export interface SimulatedGuest extends Launch {
  readonly vm: string
  readonly host: string
  readonly exit: PromiseWithResolvers<string | undefined>
  /** Serial output that no agent has read. */
  output: string
}

export class Datacenter {
  readonly violations: string[] = []
  readonly guests = new Set<SimulatedGuest>()
  /** Where each disk is: a host's name, or `shared`. */
  readonly disks = new Map<string, string>()
  /** Cuts the power of a host, by its name. */
  readonly powerSwitches = new Map<string, () => void>()
  /** How often a VM booted on another host after its last guest lost power. */
  failovers = 0
  readonly #poweredOffOn = new Map<string, string>()
  readonly #used = new Set<string>()
  readonly #leases = new Map<string, number>()
  #revision = 0
  #lines = 0

  /** The checks are here, because only a boot can make a VM run twice. */
  boot(host: string, launch: Launch): SimulatedGuest {
    const { disk, image } = launch
    const vm = vmOf(disk)
    const twin = this.guestsOf(vm)[0]
    if (twin !== undefined)
      this.violations.push(`${vm} runs on ${twin.host}, and booted on ${host}`)
    if (disk.kind !== 'ephemeral' && !this.hasDisk(host, disk)) {
      if (image === undefined || this.#used.has(disk.id)) {
        this.violations.push(`${vm} booted on ${host} without its disk`)
      }
      this.disks.set(disk.id, disk.kind === 'shared' ? 'shared' : host)
    }
    this.#used.add(disk.id)
    if ((this.#poweredOffOn.get(disk.id) ?? host) !== host) this.failovers++
    this.#poweredOffOn.delete(disk.id)

    const guest = {
      ...launch,
      vm,
      host,
      exit: Promise.withResolvers<string | undefined>(),
      output: '',
    }
    this.guests.add(guest)
    this.print(guest)
    const cpus = this.guestsOn(host).reduce((sum, { cpus }) => sum + cpus, 0)
    if (cpus > CAPACITY.cpus) this.violations.push(`${host} runs guests with ${cpus} CPUs`)
    return guest
  }

  /** The lines are numbered, so that a check can find repeated and reordered output. */
  print(guest: SimulatedGuest): void {
    guest.output += `${++this.#lines}\n`
  }

  end(guest: SimulatedGuest, error?: string): void {
    if (this.guests.delete(guest)) guest.exit.resolve(error)
  }

  powerOff(host: string): void {
    this.powerSwitches.get(host)?.()
    for (const guest of this.guestsOn(host)) {
      this.#poweredOffOn.set(guest.disk.id, host)
      this.end(guest)
    }
  }

  hasDisk(host: string, { id }: Disk): boolean {
    return [host, 'shared'].includes(this.disks.get(id) ?? '')
  }

  erase(host: string, disk: Disk): void {
    const user = [...this.guests].find((guest) => guest.disk.id === disk.id)
    if (user !== undefined) this.violations.push(`the disk of ${user.vm} was erased while it ran`)
    if (this.hasDisk(host, disk)) this.disks.delete(disk.id)
  }

  guestsOf(vm: string): SimulatedGuest[] {
    return [...this.guests].filter((guest) => guest.vm === vm)
  }

  guestsOn(host: string): SimulatedGuest[] {
    return [...this.guests].filter((guest) => guest.host === host)
  }

  /** A model of the leases in Chainfire. With `isWrong`, some expire early. */
  renew(name: string, { nowMs, random }: ClientContext, isWrong: boolean): Registered {
    for (const [other, endMs] of this.#leases) {
      if (endMs < nowMs() || (isWrong && random() < 0.5)) this.#leases.delete(other)
    }
    this.#leases.set(name, nowMs() + LEASE_MS)
    const hosts = [...this.#leases.keys()].map(
      (name): Registration => ({ name, capacity: CAPACITY, sharedDisks: true }),
    )
    return { revision: ++this.#revision, hosts }
  }
}
