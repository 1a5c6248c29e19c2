/**
 * Tokens in a run: doors on all threads give out, refresh, exchange and take back while everything breaks, and strangers show
 * copies of old refresh tokens. What was taken back must be refused, what is good must go on, whoever is asked.
 *
 * All of it belongs to the user of the bootstrap credential, by which a new cluster lets the first one in.
 */

import type { NotedDesk } from '../../src/api/iam/tokens/noted-desk.ts'
import type { PrincipalRef } from '../../src/core/iam/types.ts'
import { Status } from '../../src/rpc/grpc/status.ts'
import type { Finding } from '../engine/checkers/violation.ts'
import type { Stream } from '../engine/world/random.ts'
import type { World } from '../engine/world/world.ts'
import { type Door, type Doors, isThere, STALE_US } from './endpoints.ts'
import { Life } from './life.ts'
import { Line } from './token-model.ts'

const ACTS = 160
const PACE_US = 110_000
const LOOK_US = 200_000
/** Before all nodes are looked at anew. */
const AGAIN_US = 5_000_000
/** More than all tries of a door together. */
const CALL_US = 15_000_000
const PEER = { address: '', certificate: undefined }
const OWNER: PrincipalRef = { kind: 'user', id: 'bootstrap' }
const NOTE = { actor: 'a run', action: 'iam:credential:put', target: '', source: '', reason: '' }

/** An access token or an API key. */
interface Proof {
  readonly text: string
  readonly life: Life
  /** Of an API key. */
  readonly id?: string
}

/** `dead`: the thread that was asked; `silent`: it is there and says nothing. */
type Heard<T> = { readonly told: T } | 'dead' | 'silent'

export class TokenPart {
  readonly #world: World
  readonly #doors: Doors
  readonly #random: Stream
  readonly #findings: Finding[] = []
  readonly #credentials: string[] = []
  readonly #proofs: Proof[] = []
  readonly #lines: Line[] = []
  /** Since when every node lets the first one in. */
  #knownUs: number | undefined
  #acts = 0
  #open = 0
  #stopped = false
  /** How far dates were off, at most, both ways. */
  #early = Number.POSITIVE_INFINITY
  #late = Number.NEGATIVE_INFINITY
  /** What the last look at all nodes found wanting. */
  #wanting: readonly string[] = ['no node was asked about its tokens yet']
  #isLooking = false

  constructor(world: World, doors: Doors) {
    this.#world = world
    this.#doors = doors
    this.#random = world.randomness.stream('tokens', '')
  }

  start(): void {
    if (this.finished) return
    this.#soon(PACE_US, () => this.start())
    this.#readClocks()
    const door = this.#doors.some(this.#random)
    if (door === undefined) return
    if (this.#knownUs === undefined) {
      if (this.#open === 0) this.#begin(() => this.#enter(door))
    } else if (this.#world.kernel.nowUs > this.#knownUs) {
      // Where all begin at once, all must find one key.
      if (this.#acts === 0)
        for (const each of this.#doors.living) this.#begin(() => this.#login(each))
      this.#acts++
      this.#begin(() => this.#act(door))
    }
  }

  get finished(): boolean {
    return this.#stopped || this.#acts >= ACTS
  }

  stop(): void {
    this.#stopped = true
  }

  lacking(): readonly string[] {
    if (this.#open > 0) return [`${this.#open} calls about tokens wait for an answer`]
    if (this.#wanting.length > 0 && !this.#isLooking) {
      this.#isLooking = true
      this.#begin(async () => {
        this.#wanting = await this.#lookAround()
        this.#soon(AGAIN_US, () => {
          this.#isLooking = false
        })
      })
    }
    return this.#wanting
  }

  judge(): readonly Finding[] {
    return this.#findings
  }

  /** Until somebody has the credential of the new cluster. */
  async #enter(door: Door): Promise<void> {
    await this.#hear(
      door,
      door.bootstrap.offer((text) => this.#credentials.push(text) > 0),
    )
    for (const text of this.#credentials) {
      const client = await this.#hear(door, door.tokens.proof.bySecret(text))
      if (typeof client === 'string' || !client.told.ok) continue
      this.#knownUs = this.#world.kernel.nowUs + STALE_US
      this.#proofs.push({ text, life: new Life() })
    }
  }

  #act(door: Door): Promise<void> {
    const line = this.#free()
    const proof = this.#random.pick(this.#proofs)
    const drawn = this.#random.below(20)
    if (line === undefined || drawn < 2) return this.#login(door)
    if (drawn < 3) return this.#makeKey(door)
    if (drawn < 9) return this.#refresh(door, line)
    if (drawn < 10) return this.#steal(door, line)
    if (drawn < 11) return this.#logout(door, line)
    if (drawn < 13) return this.#takeBack(door, proof)
    if (drawn < 15) return this.#renew(door, proof)
    return this.#show(door, proof).then(() => {})
  }

  /** A session that nobody is busy with. */
  #free(): Line | undefined {
    const free = this.#lines.filter(({ isBusy }) => !isBusy)
    return free.length === 0 ? undefined : this.#random.pick(free)
  }

  async #login(door: Door): Promise<void> {
    const grant = await this.#hear(door, deskOf(door).forGuest(OWNER, ''))
    if (typeof grant === 'string' || !grant.told.ok) return
    const { access, refresh } = grant.told.value
    const line = new Line(refresh as string)
    this.#lines.push(line)
    this.#proofs.push({ text: access.token, life: new Life(line.life) })
  }

  async #makeKey(door: Door): Promise<void> {
    const createdMs = door.node.setup.clock.wallMs()
    const wanted = { principal: OWNER, label: '', scope: '', createdMs, expiresMs: 0 }
    const note = { ...NOTE, atMs: createdMs }
    const call = door.tokens.credentials.create({ ...wanted, publicKey: undefined }, note)
    const made = await this.#hear(door, call)
    if (typeof made === 'string' || !made.told.ok) return
    const { id, secret } = made.told.value
    this.#proofs.push({ text: secret as string, life: new Life(), id })
  }

  /** Now and then two processes have the same login, and refresh it at the same moment. */
  async #refresh(door: Door, line: Line): Promise<void> {
    const other = this.#random.below(4) === 0 ? this.#doors.some(this.#random) : undefined
    line.isBusy = true
    const doors = other === undefined ? [door] : [door, other]
    await Promise.all(doors.map((each) => this.#use(each, line, line.generation)))
    line.isBusy = false
  }

  /** Somebody has a copy of a token that was used. */
  async #steal(door: Door, line: Line): Promise<void> {
    if (line.generation < 2) return
    line.isBusy = true
    line.life.doubt()
    await this.#use(door, line, this.#random.between(1, line.generation - 1))
    line.isBusy = false
  }

  async #use(door: Door, line: Line, generation: number): Promise<void> {
    const use = line.use(generation, this.#world.kernel.nowUs, this.#apartMs)
    const grant = await this.#hear(door, deskOf(door).refresh(use.token, ''))
    // Whoever is silent may still do it, much later.
    if (grant === 'silent') line.life.doubt()
    if (typeof grant === 'string') return
    if (grant.told.ok) {
      const { access, refresh } = grant.told.value
      this.#say(door, line.goesOn(use, refresh as string, this.#world.kernel.nowUs))
      this.#proofs.push({ text: access.token, life: new Life(line.life) })
    } else if (grant.told.problem.reason === 'denied') {
      this.#say(door, line.isRefused(use, this.#world.kernel.nowUs))
    }
  }

  async #logout(door: Door, line: Line): Promise<void> {
    line.isBusy = true
    const { token } = line.use(line.generation, this.#world.kernel.nowUs, this.#apartMs)
    await this.#end(door, line.life, () => deskOf(door).revoke(token))
    line.isBusy = false
  }

  async #takeBack(door: Door, { text, life, id }: Proof): Promise<void> {
    if (this.#credentials.includes(text)) return
    const atMs = door.node.setup.clock.wallMs()
    await this.#end(door, life, () =>
      id === undefined
        ? deskOf(door).revoke(text)
        : door.tokens.credentials.remove(OWNER, id, { ...NOTE, atMs }),
    )
  }

  async #end(door: Door, life: Life, call: () => Promise<{ readonly ok: boolean }>): Promise<void> {
    life.doubt()
    const ended = await this.#hear(door, call())
    if (typeof ended !== 'string' && ended.told.ok) life.end(this.#world.kernel.nowUs, door)
  }

  /** An access token for an API key, or for another access token. */
  async #renew(door: Door, { text, life, id }: Proof): Promise<void> {
    const askedUs = this.#world.kernel.nowUs
    const grant = await this.#hear(door, this.#tokenFor(door, text))
    if (typeof grant === 'string' || grant.told === undefined) return
    if (life.mustBeRefused(door, askedUs)) this.#say(door, 'a token was given for what is over')
    const from = id === undefined ? life.from : life
    this.#proofs.push({ text: grant.told, life: new Life(from) })
  }

  async #tokenFor(door: Door, secret: string): Promise<string | undefined> {
    const client = await door.tokens.proof.bySecret(secret)
    const grant = client.ok ? await deskOf(door).forClient(client.value, '') : client
    return grant.ok ? grant.value.access.token : undefined
  }

  /** Whether it is taken; undefined: nobody says. */
  async #show(door: Door, { text, life }: Proof): Promise<boolean | undefined> {
    const askedUs = this.#world.kernel.nowUs
    const proof = { fields: { authorization: `Bearer ${text}` }, peer: PEER }
    const who = await this.#hear(door, Promise.resolve(door.tokens.authenticator.whoAsks(proof)))
    if (typeof who === 'string') return undefined
    const isTaken = !(who.told instanceof Status)
    if (isTaken && life.mustBeRefused(door, askedUs)) {
      this.#say(door, `what was taken back at ${life.overUs} is taken`)
    }
    return isTaken
  }

  /** When all is healed: every node knows what is good and what is not, and every session goes on. */
  async #lookAround(): Promise<readonly string[]> {
    const wanting: string[] = []
    for (const node of this.#world.nodes) {
      const door = this.#doors.on(node, this.#random)
      if (door === undefined) return [`${node.name} is not there`]
      for (const proof of this.#proofs) {
        const isTaken = await this.#show(door, proof)
        const { isGood, overUs } = proof.life
        if (isGood && !isTaken) wanting.push(`${node.name} refuses a good token`)
        if (overUs !== undefined && isTaken) wanting.push(`${node.name} takes what is over`)
      }
    }
    for (const line of this.#lines) {
      const door = this.#doors.some(this.#random)
      if (door !== undefined) await this.#use(door, line, line.generation)
    }
    return [...new Set(wanting)]
  }

  /** What came of a call. */
  #hear<T>(door: Door, call: Promise<T>): Promise<Heard<T>> {
    const untilUs = this.#world.kernel.nowUs + CALL_US
    return new Promise((resolve, reject) => {
      let isOver = false
      const end = (heard: Heard<T>): void => {
        isOver = true
        resolve(heard)
      }
      call.then((told) => end({ told }), reject)
      const look = (): void => {
        if (isOver) return
        this.#world.stirring.stir()
        if (!isThere(door)) end('dead')
        else if (this.#world.kernel.nowUs > untilUs) end('silent')
        else this.#soon(LOOK_US, look)
      }
      this.#soon(LOOK_US, look)
    })
  }

  #begin(act: () => Promise<void>): void {
    this.#open++
    this.#world.stirring.stir()
    act()
      .catch((error: unknown) => {
        this.#findings.push({ promise: 'thrown', sentence: String((error as Error).stack) })
      })
      .finally(() => {
        this.#open--
      })
  }

  #readClocks(): void {
    const { nodes, kernel } = this.#world
    const ahead = nodes.map(({ setup }) => setup.clock.wallMs() - kernel.nowUs / 1000)
    this.#early = Math.min(this.#early, ...ahead)
    this.#late = Math.max(this.#late, ...ahead)
  }

  get #apartMs(): number {
    this.#readClocks()
    return this.#late - this.#early
  }

  #say(door: Door, sentence: string | undefined): void {
    if (sentence === undefined) return
    const atUs = this.#world.kernel.nowUs
    this.#findings.push({ promise: 'tokens', sentence: `${door.node.name}: ${sentence}`, atUs })
  }

  #soon(delayUs: number, run: () => void): void {
    this.#world.kernel.after(delayUs, { node: '', kind: 'tokens' }, run)
  }
}

const deskOf = (door: Door): NotedDesk => door.tokens.deskFor('')
