# /etc/perch/perch.yaml, the agent's configuration, see perch.yaml(5). Nothing happens until source.url is set; everything else
# has a default, which the comments show, or an example. Once it is set:
#
#   perch config check && perch plan && systemctl enable --now perch
apiVersion: perch/v1alpha1
kind: AgentConfiguration
source:
  # url: https://git.example.com/fleet.git # https, http, ssh or a local path
  # ref: main                              # a branch; or one of the next three instead
  # tag: ""                                # a tag
  # semver: ">=1.4 <2"                     # a range of versions, of which the highest tag counts
  # commit: ""                             # a full hash
  # schedule: "@every 30s"                 # robfig/cron; `perch sync`, a webhook and SIGUSR1 sync at once
  # jitter: 3s                             # each poll is up to this much later; default: a tenth of the time between two, at most 1m
  # timeout: 2m                            # of each network step
  # Secrets are files of mode 0600, named by their paths and read anew at each use. A name without a path is one of systemd's credentials (LoadCredential= in
  # the unit). A new one counts after `systemctl restart perch`, which restarts no Pod; commands in a shell do not have them, and say what to do.
  # auth:
  #   username: ""                         # with tokenFile the default is x-access-token, and most hosts take any. Not so for GitLab's deploy tokens,
  #                                        # which come with a name; Bitbucket's access tokens: x-token-auth; its API tokens: x-bitbucket-api-token-auth
  #   passwordFile: /etc/perch/password    # with username: Gerrit's HTTP password, AWS CodeCommit's Git credentials
  #   tokenFile: /etc/perch/token          # sent as the password, as GitHub, GitLab, Gitea, Forgejo, Azure DevOps and Bitbucket want it
  #   bearerTokenFile: /etc/perch/token    # sent as Authorization: Bearer
  #   caFile: /etc/perch/ca.crt            # in place of the system's
  #   clientCertificateFile: /etc/perch/client.crt
  #   clientKeyFile: /etc/perch/client.key
  #   githubApp: {appID: 1, installationID: 2, privateKeyFile: /etc/perch/app.pem, apiURL: https://api.github.com}
  #   sshKeyFile: /etc/perch/id_ed25519
  #   sshPassphraseFile: /etc/perch/passphrase
  #   knownHostsFile: /etc/perch/known_hosts   # default: this one and /etc/ssh/ssh_known_hosts; unknown hosts are refused
  # mirrors:                               # other places of the same repository, tried in turn
  # - {url: "ssh://git@mirror.example.com/fleet.git", auth: {sshKeyFile: /etc/perch/id_ed25519}}
  # verify:                                # who may sign commits and tags
  #   mode: none                           # required: only what is signed by one of these is run
  #   openPGPKeyrings: [/etc/perch/keys.asc]
  #   allowedSigners: /etc/perch/allowed_signers   # as in ssh-keygen(1)
  #   principals: []                       # if set, only these of them
  # history: ff-only                       # warn, allow: what becomes of a commit that does not descend from the one accepted last
  # minimumCommit: ""                      # has to be in the history of every commit, also when all state is lost
  # alarms:
  #   unverified: 24h                      # an alarm when no acceptable commit has been seen for so long; 0s: never
  #   age: 0s                              # an alarm when the newest commit is older; 0s: never
  # limits:                                # what a repository may cost this node
  #   fetchBytes: 268435456
  #   objects: 1000000
  #   objectBytes: 33554432
  #   fileBytes: 1048576
  #   files: 10000
  #   totalBytes: 67108864
# node:
#   name: ""                               # default: as the kubelet chooses it
#   labels: {node-role.kubernetes.io/control-plane: ""}   # by which the fleet's overlays choose nodes; default: none
# kubelet:
#   config: /var/lib/kubelet/config.yaml   # default: that of the kubelet that runs; staticPodPath and healthz are read from it and its drop-ins, and each can be set here instead
#   flags: [/var/lib/kubelet/kubeadm-flags.env, /etc/default/kubelet, /etc/sysconfig/kubelet, /etc/kubernetes/kubelet.env]   # for while it does not run
#   staticPodPath: /etc/kubernetes/manifests
#   healthz: http://127.0.0.1:10248/healthz
#   rootDir: /var/lib/kubelet
#   nodeIP: 192.0.2.10                     # default: --node-ip, else what /etc/hosts says of the node, else the address of the default route
#   restart: [systemctl, restart, kubelet]   # if it started without its API server and a bad one has to be rolled back; []: never
#   api:                                   # for kubelets before 1.37; without it the container runtime and the Pods' own probes decide
#     url: https://127.0.0.1:10250
#     clientCertificate: /etc/kubernetes/pki/apiserver-kubelet-client.crt
#     clientKey: /etc/kubernetes/pki/apiserver-kubelet-client.key
#     certificateAuthority: ""             # of the kubelet's certificate; on this machine's own addresses it may be left out
# runtime:
#   endpoint: unix:///run/containerd/containerd.sock
#   pullImages: true                       # before a change; false leaves it to the kubelet, as for its credential-provider plugins
#   interruptAPIServer: false              # true: kill the API server as its etcd is replaced; both are back in seconds instead of a minute
#   stopStuck: false                       # true: stop an old Pod's sandbox that outlives its grace by 30 s, instead of only telling
# etcd:                                    # asked before this node's member is changed: do the others keep quorum? then a snapshot is kept
#   mode: full                             # none: neither
#   endpoint: https://127.0.0.1:2379       # this and the next three: default as its Pod says
#   certificateAuthority: /etc/kubernetes/pki/etcd/ca.crt
#   clientCertificate: /etc/kubernetes/pki/etcd/healthcheck-client.crt
#   clientKey: /etc/kubernetes/pki/etcd/healthcheck-client.key
#   snapshots: /var/lib/perch/etcd
#   keep: 3                                # the newest of a member
# health:
#   mode: full                             # none: trust every change; for building images and for trying out
#   deadline: 5m                           # for a Pod to become healthy
#   soak: 30s                              # for it to stay healthy
#   apiServer: https://127.0.0.1:6443      # default: the one among this node's Pods
# drift: heal                              # report: only say what somebody has changed in staticPodPath by hand; a version of the control plane is left in place with either
# state:
#   dir: /var/lib/perch
#   volumes: /etc/kubernetes/perch/volumes # the files that Pods mount in place of ConfigMaps and Secrets; Pods look there, so another folder is for trials
# secrets:                                 # to open what sops has encrypted in the repository; read at each use
#   identities: [/etc/perch/age.txt]       # made by age-keygen, mode 0600; or an SSH key such as /etc/ssh/ssh_host_ed25519_key
# socket: /run/perch/perch.sock            # where root can talk to the agent
# webhook:                                 # a push to the repository makes the agent poll at once; off
#   listen: 127.0.0.1:9443                 # other addresses need a certificate, ports below 1024 a capability: see perch.service
#   provider: github                       # gitlab, gitea (Forgejo too), bitbucket, plain: Authorization: Bearer
#   secretFile: /etc/perch/webhook-secret
#   certificateFile: /etc/perch/webhook.crt
#   keyFile: /etc/perch/webhook.key
# metrics:                                 # where else than at the socket they can be read; off
#   listen: 127.0.0.1:9435                 # /metrics, /healthz and /readyz; loopback only
#   textfile: /var/lib/node_exporter/textfile_collector/perch.prom   # for node_exporter's --collector.textfile.directory; on Debian /var/lib/prometheus/node-exporter
# notifications:                           # who is told what became of this node; nobody. At most 16, each at its own pace, for a day
# - url: https://hooks.example.com/perch   # https, or http on this machine
#   urlFile: ""                            # instead of url, a file of mode 0600, where the URL is a secret, as Slack's is
#   format: json                           # slack: for Slack, Mattermost and others
#   events: [RolledBack, Degraded, Recovered, Refused, Stale, Warning]   # and Confirmed
#   secretFile: /etc/perch/hook-secret     # signs the body: X-Hub-Signature-256, as GitHub does
#   bearerTokenFile: /etc/perch/hook-token
#   caFile: /etc/perch/ca.crt              # in place of the system's
#   timeout: 10s                           # of one try
# kubernetes:                              # the cluster: its nodes change one after the other, and each Node says where its node stands; off
#   kubeconfig: /etc/perch/kubeconfig      # of this agent's own identity, perch:node:NAME
#   coordination: required                 # the default with a kubeconfig: no change without a rollout slot; none: never wait for other nodes
#   namespace: perch-system                # of the Leases that are the rollout slots
