import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseKey } from '../../../apps/k8shost/names.ts'
import { permissionsFor, requestSchema } from '../../../apps/k8shost/permissions.ts'

const KEY = 'acme/shop/dev'
const allOf = (request: object) => permissionsFor(KEY, requestSchema.parse(request))
const of = (request: object) => allOf(request)[0] ?? assert.fail()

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
    'get /nodes/log': 'objects:exec',
    'get /nodes/status': 'objects:read',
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

test('a request that leads to full access also needs the action of an administrator', () => {
  const cases = {
    'create /secrets in web': 'secrets:write',
    'create /pods/exec in web': 'objects:exec',
    'update example.com/namespaces in web': 'objects:write',
    'list /pods in kube-system': 'objects:read',
    'list /nodes': 'objects:read',
    'get /namespaces in web': 'objects:read',
    'create /secrets in kube-system': 'secrets:write access:admin',
    'get /secrets in kube-system': 'secrets:read access:admin',
    'list /secrets': 'secrets:read access:admin',
    'create /pods in kube-system': 'objects:write access:admin',
    'update /configmaps in kube-public': 'objects:write access:admin',
    'patch /namespaces in web': 'objects:write access:admin',
    'delete /resourcequotas in web': 'objects:write access:admin',
    'create /nodes': 'objects:write access:admin',
    'get /nodes/proxy': 'objects:exec access:admin',
    'create /persistentvolumes': 'objects:write access:admin',
  }
  for (const [request, actions] of Object.entries(cases)) {
    const [what = '', namespace] = request.split(' in ')
    const [verb, group, resource, subresource] = what.split(/[ /]/)
    const needed = allOf({ resourceAttributes: { verb, group, resource, subresource, namespace } })
    assert.equal(needed.map(({ action }) => action.slice(4)).join(' '), actions, request)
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
