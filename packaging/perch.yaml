# This is the agent configuration; see perch.yaml(5). The agent is inactive until source.url is set. The commented
# settings show their default or an example. To set up this node and start the agent, run the following as root.
#
#   perch setup --url https://git.example.com/fleet.git
apiVersion: perch/v1alpha1
kind: AgentConfiguration
source:
  # url: https://git.example.com/fleet.git # An https, http or ssh URL, or the local path of a repository or a Git bundle.
  # path: ""                               # The directory of the fleet file in the repository. Defaults to the root.
  # ref: main                              # The branch to track. Alternatively, set one of the next three fields.
  # tag: ""                                # The tag to track.
  # semver: ">=1.4 <2"                     # A version range. The highest matching tag is used.
  # commit: ""                             # A full commit hash.
  # schedule: "@every 30s"                 # The poll schedule (robfig/cron). `perch sync`, a webhook or SIGUSR1 syncs immediately.
  # jitter: 3s                             # The maximum random delay per poll. Defaults to 10% of the poll interval, up to 1m.
  # timeout: 2m                            # The timeout for each network operation.
  # Secrets are files with mode 0600 and are reread on every use. A name without a path refers to a systemd credential
  # (LoadCredential= in the unit). After rotating a credential, run `systemctl restart perch`, which restarts no Pod.
  # Commands run from a shell cannot read systemd credentials, and print instructions if they need one.
  # auth:
  #   username: ""                         # Defaults to x-access-token with tokenFile; most hosts accept any name. GitLab deploy tokens have their own.
  #                                        # Bitbucket requires x-token-auth for access tokens and x-bitbucket-api-token-auth for API tokens.
  #   passwordFile: /etc/perch/password    # Used with username, for example for Gerrit HTTP passwords or AWS CodeCommit Git credentials.
  #   tokenFile: /etc/perch/token          # Sent as the password, as GitHub, GitLab, Gitea, Forgejo, Azure DevOps and Bitbucket expect.
  #   bearerTokenFile: /etc/perch/token    # Sent as a bearer token in the Authorization header.
  #   caFile: /etc/perch/ca.crt            # Replaces the system CA certificates.
  #   clientCertificateFile: /etc/perch/client.crt
  #   clientKeyFile: /etc/perch/client.key
  #   githubApp: {appID: 1, installationID: 2, privateKeyFile: /etc/perch/app.pem, apiURL: https://api.github.com}
  #   sshKeyFile: /etc/perch/id_ed25519
  #   sshPassphraseFile: /etc/perch/passphrase
  #   knownHostsFile: /etc/perch/known_hosts   # Defaults to this file and /etc/ssh/ssh_known_hosts. Unknown hosts are rejected.
  # mirrors:                               # Fallback URLs for the same repository, tried in order.
  # - {url: "ssh://git@mirror.example.com/fleet.git", auth: {sshKeyFile: /etc/perch/id_ed25519}}
  # verify:                                # Signature verification for commits and tags.
  #   mode: none                           # Set to "required" to accept only revisions signed by one of these keys.
  #   openPGPKeyrings: [/etc/perch/keys.asc]
  #   allowedSigners: /etc/perch/allowed_signers   # See ssh-keygen(1) for the format.
  #   principals: []                       # If set, only these principals are trusted.
  # insecureHTTP: false                    # Set to true to follow unsigned commits over plain HTTP. Whoever can answer at that URL is then root.
  # history: ff-only                       # How to handle a commit that does not descend from the last accepted one (ff-only, warn or allow).
  # minimumCommit: ""                      # Every commit must have this commit in its history. This applies even if the node's state is lost.
  # alarms:
  #   unverified: 24h                      # Raise an alarm if no acceptable commit is fetched for this long. 0s disables the alarm.
  #   age: 0s                              # Raise an alarm if the latest commit is older than this. 0s disables the alarm.
  # limits:                                # Repository size limits.
  #   fetchBytes: 268435456
  #   objects: 1000000
  #   objectBytes: 33554432
  #   fileBytes: 1048576
  #   files: 10000
  #   totalBytes: 67108864
# node:
#   name: ""                               # Defaults to the node name that the kubelet uses.
#   labels: {node-role.kubernetes.io/control-plane: ""}   # Matched by the node selectors in the fleet file. Empty by default.
#   vars: {ip: 192.0.2.11}                 # The values of ${node.KEY} in manifests. Values in the fleet file take precedence. Empty by default.
# kubelet:
#   config: /var/lib/kubelet/config.yaml   # Defaults to the running kubelet's file. It and its drop-ins provide staticPodPath and healthz unless they are set here.
#   flags: [/var/lib/kubelet/kubeadm-flags.env, /etc/default/kubelet, /etc/sysconfig/kubelet, /etc/kubernetes/kubelet.env]   # Read when the kubelet is not running.
#   staticPodPath: /etc/kubernetes/manifests
#   healthz: http://127.0.0.1:10248/healthz
#   rootDir: /var/lib/kubelet
#   kubeconfig: /etc/kubernetes/kubelet.conf   # For kubernetes.identity. Defaults to the kubelet's --kubeconfig.
#   nodeIP: 192.0.2.10                     # Defaults to --node-ip, then the node's /etc/hosts entry, then the address of the default route.
#   restart: [systemctl, restart, kubelet]   # Run if the kubelet started without its API server and a bad API server must be rolled back. [] disables this.
#   api:                                   # For kubelets before 1.37. If unset, health comes from the container runtime and the Pods' probes.
#     url: https://127.0.0.1:10250
#     clientCertificate: /etc/kubernetes/pki/apiserver-kubelet-client.crt
#     clientKey: /etc/kubernetes/pki/apiserver-kubelet-client.key
#     certificateAuthority: ""             # The CA of the kubelet's serving certificate. Optional for local addresses.
# runtime:
#   endpoint: unix:///run/containerd/containerd.sock
#   pullImages: true                       # Pre-pull images before a change. Set to false to let the kubelet pull, for example with credential provider plugins.
#   interruptAPIServer: false              # Whether to kill the API server when its etcd is replaced, which cuts downtime from a minute to seconds. By default it is unset, and perch does so only for an API server's only member, after a rehearsal.
#   stopStuck: false                       # Set to true to stop an old Pod's sandbox 30s after its grace period expires, instead of only reporting it.
# etcd:                                    # Before changing this node's member, perch checks that the others keep quorum and takes a snapshot.
#   mode: full                             # Set to "none" to skip both the check and the snapshot.
#   endpoint: https://127.0.0.1:2379       # This field and the next three default to the values in the etcd Pod.
#   certificateAuthority: /etc/kubernetes/pki/etcd/ca.crt
#   clientCertificate: /etc/kubernetes/pki/etcd/healthcheck-client.crt
#   clientKey: /etc/kubernetes/pki/etcd/healthcheck-client.key
#   snapshots: /var/lib/perch/etcd
#   keep: 3                                # The number of snapshots to keep per member.
#   etcdutl: /usr/local/bin/etcdutl        # The program that restores snapshots. By default, it is taken from the etcd image.
#   image: registry.k8s.io/etcd:3.7.0-0    # The etcd of rehearsals and drills on a node with an external etcd. `perch setup` sets it.
#   defragment: false                      # Set to true to restart the member when much of its database is unused. `perch check` names the flag that etcd needs.
#   allowBootstrap: false                  # Set to true only while perch creates a new cluster. It lets the agent start an etcd that has no data.
# backup:                                  # Backups of etcd, the CAs and the manifests, in /var/lib/perch/backups. See `perch etcd --help`.
#   schedule: "0 */6 * * *"                # There is no default. The first `perch setup` on a node with etcd or an API server sets this value.
#   retention: {count: 8, age: 30d}        # A backup is removed when it exceeds either limit. The default is a count of 8; 0 is no limit.
#   recipients: [age1...]                  # Your age or SSH public keys, to which all copies are encrypted.
#   exclude: [/var/lib/app]                # Mounted paths that backups leave out without a warning.
#   destinations:
#   - directory: /mnt/backups              # The unit needs ReadWritePaths= for it.
#     retention: {count: 28, age: 30d}     # This replaces the retention above.
#   - s3:
#       url: https://s3.example.com/bucket/prefix
#       region: us-east-1
#       accessKeyIDFile: /etc/perch/s3-access-key-id
#       secretAccessKeyFile: /etc/perch/s3-secret-access-key
#       caFile: /etc/perch/s3-ca.crt
# health:
#   mode: full                             # Set to "none" to disable health checks, for image builds and experiments.
#   deadline: 5m                           # How long a Pod may take to become healthy.
#   soak: 30s                              # How long a Pod must stay healthy.
#   rehearse: true                         # Tests new Pods in temporary ones before a change.
#   apiServer: https://127.0.0.1:6443      # Defaults to the API server among this node's Pods.
# certificates:
#   restart: false                         # Set to true to restart Pods, one node at a time, after their certificates are renewed.
# drift: heal                              # Set to "report" to report manual edits in staticPodPath without repairing them. Neither mode reverts a control plane version.
# state:
#   dir: /var/lib/perch
#   statusDir: /var/log/perch              # Holds the file that `perch status NODE` reads through the kubelet. Set none to turn it off.
#   volumes: /etc/kubernetes/perch/volumes # Holds the files that replace ConfigMap and Secret volumes. Pods mount this path, so change it only for testing.
# secrets:                                 # Keys for decrypting sops files in the repository. They are reread on every use.
#   identities: [/etc/perch/age.txt]       # An age-keygen key with mode 0600, or an SSH key such as /etc/ssh/ssh_host_ed25519_key.
# socket: /run/perch/perch.sock            # The agent's API socket. Only root can connect.
# webhook:                                 # Triggers an immediate poll on every push. Disabled by default.
#   listen: 127.0.0.1:9443                 # Non-loopback addresses require a certificate. Ports below 1024 require a capability; see perch.service.
#   provider: github                       # One of github, gitlab, gitea (also for Forgejo), bitbucket or plain (a bearer token).
#   secretFile: /etc/perch/webhook-secret
#   certificateFile: /etc/perch/webhook.crt
#   keyFile: /etc/perch/webhook.key
# metrics:                                 # Exposes metrics outside the agent's socket. Disabled by default.
#   listen: 127.0.0.1:9435                 # Serves /metrics, /healthz and /readyz. Must be a loopback address.
#   textfile: /var/lib/node_exporter/textfile_collector/perch.prom   # A file in node_exporter's --collector.textfile.directory (/var/lib/prometheus/node-exporter on Debian).
# notifications:                           # Up to 16 targets, each retried independently for up to a day. Empty by default.
# - url: https://hooks.example.com/perch   # Must use https, or http with a loopback address. For commit statuses, the URL of the repository.
#   urlFile: ""                            # A file with mode 0600 that contains the URL. Use it instead of url if the URL is a secret, as with Slack.
#   format: json                           # Set to "slack" for Slack, Mattermost and compatible services. For commit statuses: github, gitlab, gitea or forgejo.
#   cluster: ""                            # The name of this cluster in each event (default: source.path), or in a commit status.
#   events: [RolledBack, Degraded, Recovered, Refused, Stale, Warning]   # Confirmed is also available.
#   secretFile: /etc/perch/hook-secret     # Signs the body in the X-Hub-Signature-256 header, as GitHub does.
#   bearerTokenFile: /etc/perch/hook-token
#   caFile: /etc/perch/ca.crt              # Replaces the system CA certificates.
#   timeout: 10s                           # The timeout for each delivery attempt.
# kubernetes:                              # Coordinates rollouts across nodes and publishes this node's status on its Node. Disabled by default.
#   identity: kubelet                      # Act as perch:node:NAME with the kubelet's rotating credential. Requires `perch fleet enroll NAME`.
#   servers: ["https://192.0.2.1:6443"]    # With identity: additional API servers. Those in admin.conf and on the other etcd members' nodes are found automatically.
#   kubeconfig: /etc/perch/kubeconfig      # Instead of identity: a separate credential for perch:node:NAME, which you must renew.
#   coordination: required                 # With "required" (the default with identity or kubeconfig), every change needs a rollout slot. With "none", the node never waits for others.
#   namespace: perch-system                # The namespace of the rollout slot Leases.
