apiVersion: perch/v1alpha1
kind: AgentConfiguration
source: {url: "/tmp/perch-fixture/fleet", ref: main, schedule: "@every 1h", history: ff-only}
node: {name: cp-1, labels: {role: cp}}
kubelet: {staticPodPath: /tmp/perch-fixture/node/manifests, healthz: "http://127.0.0.1:10248/healthz"}
health: {mode: none}
state: {dir: /tmp/perch-fixture/node/state, volumes: /tmp/perch-fixture/node/volumes}
secrets: {identities: [/tmp/perch-fixture/node/age.txt]}
socket: /tmp/perch-fixture/node/perch.sock
