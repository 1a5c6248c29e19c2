import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseKey } from '../../../apps/k8shost/names.ts'
import { permissionFor, requestSchema } from '../../../apps/k8shost/permissions.ts'

const KEY = 'acme/shop/dev'
const of = (request: object) => permissionFor(KEY, requestSchema.parse(request))

test('each kind of request maps to its action', () => {
  const cases = {
    'list /pods': 'objects:read',
    'get /pods/log': 'objects:read',
    'patch apps/deployments/scale': 'objects:write',
    'get example.com/secrets': 'objects:read',
    'watch /secrets': 'secrets:read',
    'deletecollection /secrets': 'secrets:write',
    'get /pods/exec': 'objects:exec',
    'get /nodes/proxy': 'objects:exec',
    'list rbac.authorization.k8s.io/roles': 'objects:read',
    'create rbac.authorization.k8s.io/rolebindings': 'access:admin',
    'update certificates.k8s.io/certificatesigningrequests/approval': 'access:admin',
    'create /serviceaccounts/token': 'access:admin',
    'impersonate /groups': 'access:admin',
    'get /*': 'access:admin',
    'create authorization.k8s.io/subjectaccessreviews': 'access:admin',
    'create authorization.k8s.io/selfsubjectaccessreviews': 'cluster:connect',
  }
  for (const [request, action] of Object.entries(cases)) {
    const [verb, group, resource, subresource] = request.split(/[ /]/)
    const resourceAttributes = { verb, group, resource, subresource }
    assert.equal(of({ resourceAttributes }).action, `k8s:${action}`, request)
  }
})

test('discovery needs only the permission to connect', () => {
  const get = (path: string) => of({ nonResourceAttributes: { verb: 'get', path } })
  assert.deepEqual(get('/apis/apps/v1'), { action: 'k8s:cluster:connect', id: KEY, attributes: {} })
  for (const path of ['/metrics', '/apiary']) assert.equal(get(path).action, 'k8s:access:admin')
  assert.equal(of({}).action, 'k8s:access:admin')
})

test('the resource names the namespace, and empty attributes are left out', () => {
  const attributes = { verb: 'list', resource: 'pods' }
  assert.deepEqual(of({ resourceAttributes: attributes }), {
    action: 'k8s:objects:read',
    id: `${KEY}/cluster`,
    attributes,
  })
  const namespaced = of({ resourceAttributes: { ...attributes, namespace: 'web' } })
  assert.equal(namespaced.id, `${KEY}/namespaces/web`)
})

test('a key cannot contain a pattern or the path of another resource', () => {
  assert.deepEqual(parseKey(KEY), { org: 'acme', project: 'shop', name: 'dev' })
  for (const key of ['a/b', 'a/b/', 'a/b/c/cluster', 'a/b/*', 'a/b/c d', 'a/b/..', 'a/b/c\n']) {
    assert.equal(parseKey(key), undefined, key)
  }
})
