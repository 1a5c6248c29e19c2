# Two tenants on one cluster. Try it:
#   plasma iam can user/ada compute:vm:start vm/web-1 --policy examples/policy/tenants.yaml --org acme --project shop
#   plasma iam explain user/eve compute:vm:stop vm/web-1 --policy examples/policy/tenants.yaml --org acme --project shop
#   plasma iam who-can compute:vm:delete vm/web-1 --policy examples/policy/tenants.yaml --org acme --project shop
roles:
  - name: roles/ProjectAdmin
    permissions:
      - actions: ["compute:*", "storage:*"]
  - name: roles/ProjectMember
    permissions:
      - actions: ["compute:vm:get", "compute:vm:start", "compute:vm:stop"]
        resources: ["vm/*"]
  - name: roles/OnCall
    permissions:
      - actions: ["compute:vm:*"]
        resources: ["vm/*"]
        condition: { key: request.ip, is: ip-in, of: ["10.0.0.0/8"] }
  - name: roles/Everything
    permissions:
      - actions: ["*"]
groups:
  - id: acme-staff
    members: [user/ada, user/bob, group/acme-interns]
  - id: acme-interns
    members: [user/eve]
bindings:
  - id: admin-of-shop
    principal: user/ada
    role: roles/ProjectAdmin
    scope: { org: acme, project: shop }
  - id: staff-of-acme
    principal: group/acme-staff
    role: roles/ProjectMember
    scope: { org: acme }
  - id: no-stops-by-interns
    principal: group/acme-interns
    role: roles/Everything
    effect: deny
    scope: { org: acme, project: shop }
  - { id: on-call, principal: user/bob, role: roles/OnCall, scope: { org: acme } }
  - { id: umbrella-admin, principal: user/zoe, role: roles/ProjectAdmin, scope: { org: umbrella } }
guardrails:
  - id: nobody-deletes-web-1
    scope: { org: acme }
    kind: deny
    permissions:
      - { actions: ["compute:vm:delete"], resources: ["vm/web-1"] }
