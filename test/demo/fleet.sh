# shellcheck shell=bash
# Starts three simulated kubeadm nodes and an empty Git repository, and removes them when the script that sources this file exits.
# PERCH selects the binary, and DEMO_PROGRAMS a directory in which the programs beside this file have been built.
root=$(cd "$(dirname "$0")/.." && pwd)
binary=$(realpath "${PERCH:-$root/bin/perch}")
recorded=$root/cmd/perch/internal/repo/scaffold/testdata/kubeadm/1.37
nodes=(cp-1 cp-2 cp-3)
# The directory contains Unix sockets, whose paths are limited to about 100 bytes.
work=$(mktemp -d /tmp/perch-demo.XXXXXX)
url=$work/fleet.git
# All kubelets and agents append to this file, so it has the order of their actions.
log=$work/nodes.log
pids=()

cleanup() {
  local code=$? node pid
  for node in "${nodes[@]}"; do
    [ ! -x "$work/$node/unit/systemctl" ] || "$work/$node/unit/systemctl" stop perch || true
  done
  for pid in "${pids[@]}"; do
    { kill "$pid" && wait "$pid"; } 2>/dev/null || true
  done
  if [ "$code" -ne 0 ] && [ -f "$log" ]; then
    printf '\nLog of the agents and kubelets:\n' >&2
    cat "$log" >&2
  fi
  rm -rf "$work"
}
trap cleanup EXIT

fail() { echo "demo failed: $*" >&2; exit 1; }

# wait_for DESCRIPTION COMMAND... retries a command for at least a minute.
wait_for() {
  for _ in $(seq 300); do
    "${@:2}" && return
    sleep 0.2
  done
  fail "timed out waiting for $1"
}

# replace_commands puts commands.sh in front of the programs that administer a machine, or that reach another one or a cluster.
replace_commands() {
  local name
  install -D "$root/test/demo/commands.sh" "$work/commands/commands.sh"
  for name in perch ssh scp sftp sudo sudoedit su doas pkexec run0 \
    systemctl systemd-run systemd-sysext service journalctl reboot shutdown poweroff halt ip apt apt-get dpkg dnf yum rpm zypper \
    kubeadm kubectl kubelet helm etcd etcdctl etcdutl crictl ctr nerdctl docker podman ansible ansible-playbook; do
    ln -s commands.sh "$work/commands/$name"
    unset -f "$name"
  done
  # The shell would skip the links, and find the real programs.
  [ -x "$work/commands/ssh" ] || fail "programs in $work cannot be executed"
  export PATH=$work/commands:$PATH
}

# start_cluster starts the API server, and sets port to its port.
start_cluster() {
  "$work/bin/fakeapiserver" "$work" "${nodes[@]}" 2>>"$log" &
  pids+=($!)
  wait_for 'the simulated API server' test -s "$work/kubeconfig"
  export KUBECONFIG=$work/kubeconfig
  port=$(sed -n 's/.*127\.0\.0\.1:\([0-9]*\).*/\1/p' "$KUBECONFIG")
  mkdir "$work/etc"
  cp "$KUBECONFIG" "$work/etc/scheduler.conf"
}

# start_node NODE starts a node with kubeadm's manifests, on which the perch package has just been installed. The host
# paths and the API server's port are replaced, so that the demo cannot reach a real cluster on this machine.
start_node() {
  local dir=$work/$1 manifest
  mkdir -p "$dir"/{log,manifests,unit}
  for manifest in "$recorded/$1"/kube-*.yaml; do
    sed -E "s,\b6443\b,$port,; s,path: (/etc/kubernetes|/var/lib),path: $work/etc," "$manifest" >"$dir/manifests/${manifest##*/}"
  done
  cp "$KUBECONFIG" "$dir/kubelet.conf"
  printf 'apiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\n' >"$dir/kubelet.yaml"
  "$work/bin/fakekubelet" "$dir" "$1" >>"$log" 2>&1 &
  pids+=($!)
  wait_for "the simulated kubelet of $1" test -s "$dir/healthz"

  install "$root/test/framework/node/systemctl.sh" "$dir/unit/systemctl"
  echo "$dir/perch.yaml" >"$dir/unit/config"
  ln -s "$log" "$dir/unit/perch.log"
  cat >"$dir/perch.yaml" <<YAML
apiVersion: perch/v1alpha1
kind: AgentConfiguration
source:
  schedule: "@every 1s"
node: {name: $1}
kubelet:
  config: $dir/kubelet.yaml
  flags: []
  kubeconfig: $dir/kubelet.conf
  staticPodPath: $dir/manifests
  rootDir: $dir
  healthz: $(cat "$dir/healthz")
  restart: []
runtime: {endpoint: "unix://$dir/cri.sock"}
kubernetes: {identity: kubelet}
etcd: {mode: none}
health: {soak: 1s}
state: {dir: $dir/state, volumes: $dir/volumes, statusDir: $dir/log/perch}
YAML
}

cat <<TEXT
Real:       perch, with one agent for each of three nodes, Git, and the manifests that kubeadm wrote.
Simulated:  the kubelets, the container runtime, the API server, ssh and systemd. No container runs.
Left out:   enrollment, leader election, and etcd, without which no rehearsal starts an API server.
Shortened:  the poll interval and soak time, from 30s to 1s.
TEXT
mkdir "$work/bin"
if [ -n "${DEMO_PROGRAMS:-}" ]; then
  ln -s "$DEMO_PROGRAMS"/fake{apiserver,kubelet} "$work/bin"
else
  (cd "$root/test" && "${GO:-go}" build -o "$work/bin" ./demo/...)
fi
ln -s "$binary" "$work/bin/perch"
replace_commands
# Ignore the user's Git configuration, which may require signing or run hooks, and any repository that the environment selects.
unset GIT_DIR GIT_WORK_TREE GIT_INDEX_FILE
export GIT_CONFIG_GLOBAL=/dev/null GIT_CONFIG_NOSYSTEM=1
export GIT_{AUTHOR,COMMITTER}_NAME=demo GIT_{AUTHOR,COMMITTER}_EMAIL=demo@example.com
cd "$work" || exit
git init -q --bare -b main "$url"
start_cluster
for node in "${nodes[@]}"; do
  start_node "$node"
done
