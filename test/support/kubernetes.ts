/**
 * A real API server with the controllers of StatefulSets and Jobs, and the part of a kubelet that
 * turns a pod into a container.
 */

import assert from 'node:assert/strict'
import { generateKeyPairSync } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Child, type ProgramResult, runProgram } from './child.ts'
import { TestCluster, until } from './cluster.ts'
import { type ContainerOptions, createVolume, WAIT_MS } from './container.ts'
import { freePorts } from './ports.ts'

interface KeyReference {
  readonly name: string
  readonly key: string
}

interface Variable {
  readonly name: string
  readonly value?: string
  readonly valueFrom?: {
    readonly fieldRef?: { readonly fieldPath: string }
    readonly configMapKeyRef?: KeyReference
    readonly secretKeyRef?: KeyReference
  }
}

export interface Probe {
  readonly httpGet: { readonly scheme: string; readonly port: string; readonly path: string }
}

export interface Pod {
  readonly metadata: { readonly name: string; readonly labels: Readonly<Record<string, string>> }
  readonly spec: {
    readonly hostname: string
    readonly subdomain: string
    readonly terminationGracePeriodSeconds: number
    readonly securityContext: { readonly runAsUser: number; readonly runAsGroup: number }
    readonly volumes: readonly {
      readonly name: string
      readonly configMap?: { readonly name: string }
      readonly secret?: { readonly secretName: string }
      readonly persistentVolumeClaim?: { readonly claimName: string }
    }[]
    readonly containers: readonly [
      {
        readonly args: readonly string[]
        readonly env: readonly Variable[]
        readonly ports: readonly { readonly name: string; readonly containerPort: number }[]
        readonly volumeMounts: readonly { readonly name: string; readonly mountPath: string }[]
        readonly lifecycle: { readonly preStop: { readonly exec: { readonly command: string[] } } }
        readonly livenessProbe: Probe
        readonly readinessProbe: Probe
      },
    ]
  }
}

export class Kubernetes {
  /** The directories of the persistent volumes, by the name of their claim. */
  readonly claims = new Map<string, string>()
  readonly #store: TestCluster
  readonly #children: Child[] = []

  private constructor(store: TestCluster) {
    this.#store = store
  }

  static async start(): Promise<Kubernetes> {
    const kubernetes = new Kubernetes(await TestCluster.start({ nodes: 1, sets: ['shards=0'] }))
    await kubernetes.#startServers().catch(async (error: unknown) => {
      await kubernetes.stop()
      throw error
    })
    return kubernetes
  }

  get directory(): string {
    return this.#store.directory
  }

  /** Runs kubectl or helm. */
  run(command: string, input = ''): Promise<ProgramResult> {
    const [program = '', ...args] = command.split(' ')
    const env = { KUBECONFIG: join(this.directory, 'kubeconfig'), HOME: this.directory }
    return runProgram(program, args, { env, input, timeoutMs: WAIT_MS })
  }

  /** Like `run`, but returns the output, and throws if it fails. */
  async ok(command: string, input = ''): Promise<string> {
    const { code, stdout, stderr } = await this.run(command, input)
    assert.equal(code, 0, stdout + stderr)
    return stdout
  }

  async list<T>(kinds: string): Promise<T[]> {
    return JSON.parse(await this.ok(`kubectl get ${kinds} -o json`)).items
  }

  /** The contents of all ConfigMaps and Secrets, by `KIND/NAME`. */
  async data(): Promise<Map<string, Record<string, string>>> {
    type Item = { kind: string; metadata: { name: string }; data: Record<string, string> }
    return new Map(
      (await this.list<Item>('configmaps,secrets')).map(({ kind, metadata, data }) => {
        const decoded = Object.entries(data).map(([key, text]) => [
          key,
          kind === 'Secret' ? atob(text) : text,
        ])
        return [`${kind}/${metadata.name}`, Object.fromEntries(decoded)]
      }),
    )
  }

  /** Like the scheduler, puts a pod on a new machine in a zone. Returns the pod as it then is. */
  async schedule({ metadata: { name } }: Pod, zone: string): Promise<Pod> {
    const labels = { 'topology.kubernetes.io/zone': zone }
    const machine = { kind: 'Node', metadata: { name: `for-${name}`, labels } }
    const binding = {
      kind: 'Binding',
      metadata: { name },
      target: { kind: 'Node', name: `for-${name}` },
    }
    const create = (flags: string, object: object) =>
      this.ok(`kubectl create ${flags}`, JSON.stringify({ apiVersion: 'v1', ...object }))
    await create('-f -', machine)
    // The API server copies the machine's labels only for this subresource.
    await create(`--raw /api/v1/namespaces/default/pods/${name}/binding -f -`, binding)
    return JSON.parse(await this.ok(`kubectl get pod ${name} -o json`))
  }

  async containerOf({ metadata, spec }: Pod): Promise<ContainerOptions> {
    const [{ args, env: variables, volumeMounts }] = spec.containers
    const data = await this.data()
    const env: Record<string, string> = {}
    for (const { name, value: literal, valueFrom = {} } of variables) {
      const label = /labels\['(.*)'\]/.exec(valueFrom.fieldRef?.fieldPath ?? '')?.[1]
      const given =
        literal ?? (label === undefined ? metadata.name : (metadata.labels[label] ?? ''))
      const source = valueFrom.configMapKeyRef ?? valueFrom.secretKeyRef
      const kind = valueFrom.secretKeyRef ? 'Secret' : 'ConfigMap'
      const value = source ? data.get(`${kind}/${source.name}`)?.[source.key] : given
      if (value !== undefined) env[name] = value
    }
    const mounts: Record<string, string> = {}
    for (const { name, configMap, secret, persistentVolumeClaim: claim } of spec.volumes) {
      const path = (claim && this.claims.get(claim.claimName)) ?? createVolume(this.directory)
      if (claim) this.claims.set(claim.claimName, path)
      const files = data.get(
        secret ? `Secret/${secret.secretName}` : `ConfigMap/${configMap?.name}`,
      )
      for (const [file, text] of Object.entries(files ?? {})) writeFileSync(join(path, file), text)
      for (const mount of volumeMounts) if (mount.name === name) mounts[mount.mountPath] = path
    }
    const expand = (text: string) => text.replace(/\$\((\w+)\)/g, (all, name) => env[name] ?? all)
    const { runAsUser, runAsGroup } = spec.securityContext
    return { args: args.map(expand), env, mounts, user: `${runAsUser}:${runAsGroup}` }
  }

  async stop(): Promise<void> {
    await Promise.all(this.#children.map((child) => child.stop('SIGKILL')))
    await this.#store.stop()
  }

  async #startServers(): Promise<void> {
    const [port] = await freePorts(1)
    const file = (name: string, text: string): string => {
      writeFileSync(join(this.directory, name), text, { mode: 0o600 })
      return join(this.directory, name)
    }
    const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 })
    const key = file('accounts.key', `${privateKey.export({ type: 'pkcs8', format: 'pem' })}`)
    const kubeconfig = file(
      'kubeconfig',
      `clusters: [{ name: a, cluster: { server: "https://127.0.0.1:${port}", insecure-skip-tls-verify: true } }]
users: [{ name: a, user: { token: admin } }]
contexts: [{ name: a, context: { cluster: a, user: a } }]
current-context: a`,
    )
    const server = new Child('kube-apiserver', [
      `--etcd-servers=http://${this.#store.endpoints[0]}`,
      `--secure-port=${port}`,
      `--cert-dir=${this.directory}`,
      `--token-auth-file=${file('tokens', 'admin,admin,1,system:masters')}`,
      `--service-account-key-file=${key}`,
      `--service-account-signing-key-file=${key}`,
      '--service-account-issuer=https://kubernetes.default.svc',
      '--service-cluster-ip-range=10.96.0.0/24',
      '--bind-address=127.0.0.1',
      '--advertise-address=127.0.0.1',
      '--endpoint-reconciler-type=none',
      // This feature is on by default from Kubernetes 1.35.
      '--feature-gates=PodTopologyLabelsAdmission=true',
    ])
    this.#children.push(server)
    const isReady = async () => (await this.run('kubectl get --raw /readyz')).code === 0
    await until(WAIT_MS, () => server.output, isReady)
    const controllers = [
      '--controllers=statefulset,job,serviceaccount',
      '--leader-elect=false',
      '--secure-port=0',
    ]
    this.#children.push(
      new Child('kube-controller-manager', [`--kubeconfig=${kubeconfig}`, ...controllers]),
    )
  }
}
