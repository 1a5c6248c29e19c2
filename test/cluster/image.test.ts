/**
 * Builds the Dockerfile with Buildah, and runs a node from the image's files. No registry is
 * needed, because a minimal Debian stands in for the base image. That takes minutes, so only the
 * full tier does it.
 */

// @covers contrib/docker release-archive.ts

import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import manifest from '../../package.json' with { type: 'json' }
import { buildArchive } from '../support/archive.ts'
import { runProgram } from '../support/child.ts'
import { until } from '../support/cluster.ts'
import {
  Container,
  HEALTH_CHECK,
  instructions,
  unlessContainers,
  WAIT_MS,
} from '../support/container.ts'
import { codeBlocks } from '../support/guide.ts'
import { Lab } from '../support/lab.ts'
import { IS_FULL_TIER } from '../support/tier.ts'

/** Buildah would otherwise try to raise the limits, which a container may forbid. */
const BUILD =
  'buildah bud --isolation chroot --pull=never --format docker --ulimit nofile=1024:1024 --ulimit nproc=4096:4096'

test("the image's label has the package's version", () => {
  assert.ok(`${instructions('LABEL')}`.includes(`image.version="${manifest.version}"`))
})

if (IS_FULL_TIER)
  test('the image is built from the archive, and runs as any user', {
    skip: unlessContainers('buildah', 'debootstrap'),
  }, async (t) => {
    const directory = mkdtempSync(join(tmpdir(), 'plasma-image-'))
    t.after(() => rmSync(directory, { recursive: true }))
    const context = join(directory, 'context')
    mkdirSync(context)
    await buildArchive(context)
    const [guide = ''] = codeBlocks('containers.md#build-the-image', 'sh')
    const script = `buildah() { command buildah --root "$DIRECTORY/storage" --runroot "$DIRECTORY/run" --storage-driver vfs "$@"; }
      debootstrap --variant=minbase bookworm base >&2
      # The base reaches Debian's mirror as this machine does.
      cp -r /etc/apt/apt.conf.d base/etc/apt/
      base=$(buildah from scratch)
      buildah add --quiet "$base" base /
      buildah config --env PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin "$base"
      buildah commit --quiet --rm "$base" ${instructions('FROM')} >&2
      (cd context; ${guide.replace('docker build', BUILD)}) >&2
      cp -a "$(buildah mount "$(buildah from plasma)")" image
      buildah inspect --type image plasma`
    const options = { cwd: directory, env: { DIRECTORY: directory }, timeoutMs: 900_000 }
    const built = await runProgram('unshare', ['--mount', 'bash', '-ec', script], options)
    assert.equal(built.code, 0, built.stderr.slice(-5000))
    const { Labels, Healthcheck } = JSON.parse(built.stdout).Docker.config
    assert.equal(Labels['org.opencontainers.image.version'], manifest.version)
    assert.deepEqual(Healthcheck.Test, ['CMD', ...HEALTH_CHECK])

    const image = join(directory, 'image')
    const lab = await Lab.create()
    t.after(() => lab.close())
    const container = new Container(await lab.addHost('public'), {
      image,
      user: '54321:0',
      env: { PLASMA_CLUSTER_SECRET: 'the secret of the test' },
      mounts: { '/var/lib/plasma': join(image, 'var/lib/plasma') },
    })
    await container.child.waitUntilReady()
    const isHealthy = async () => (await container.exec(HEALTH_CHECK)).code === 0
    await until(WAIT_MS, () => container.child.output, isHealthy)
    await container.plasma('flare put greeting hello', await container.plasma('iam bootstrap ada'))
    assert.equal(await container.stop(), 0)
  })
