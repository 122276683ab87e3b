#!/usr/bin/env bash
# Stands in for the programs that the manual runs on a node, so that they cannot act on this machine. fleet.sh links their
# names to a copy of this script. Unlike shell functions, the links also apply to scripts, xargs and watch.
set -euo pipefail
work=$(cd "$(dirname "$0")/.." && pwd)
# This is the directory of the node on which the command acts. Only ssh selects another.
dir=$work/cp-1

refuse() {
  echo "sandbox: $*" >&2
  exit 2
}

# run_on_node COMMAND... runs perch or a simulated command, and refuses all others.
run_on_node() {
  case ${1:-} in
  '' | -*) refuse 'the simulated nodes have no shell, and sudo has no options. Try: ssh cp-1 sudo perch status' ;;
  sudo) run_on_node "${@:2}" ;;
  ssh) run_ssh "${@:2}" ;;
  perch) run_perch "${@:2}" ;;
  systemctl) run_systemctl "${@:2}" ;;
  tar)
    [ "$*" = 'tar -C /etc/kubernetes/manifests -cf - .' ] || refuse 'only this form of tar is simulated: tar -C /etc/kubernetes/manifests -cf - .'
    exec tar -C "$dir/manifests" -cf - .
    ;;
  journalctl) refuse "the journal is not simulated. All agents and kubelets log to $work/nodes.log." ;;
  *) refuse "$1 is not simulated, and was not run. The nodes have perch and systemctl, and the files of ${dir##*/} are in $dir." ;;
  esac
}

run_ssh() {
  local lines words
  [ "${1:-}" != -t ] || shift
  [[ ${1:-} =~ ^([^@]+@)?(cp-[1-3])$ ]] || refuse 'ssh is simulated. Usage: ssh cp-1|cp-2|cp-3 sudo perch|systemctl ARGUMENT...'
  dir=$work/${BASH_REMATCH[2]}
  words=("${@:2}")
  if [ ${#words[@]} = 1 ]; then
    [[ $2 != *[$';&|<>$`\n']* ]] || refuse 'the simulated nodes have no shell, so nothing was run. Give ssh one command at a time.'
    # xargs understands quotes, but evaluates nothing.
    lines=$(xargs printf '%s\n' <<<"$2")
    mapfile -t words <<<"$lines"
  fi
  run_on_node "${words[@]}"
}

run_perch() {
  local argument arguments=()
  check_perch_command "$@"
  # A flag such as --config or --kubeconfig must not find an agent or a cluster that is installed on this machine.
  for argument; do
    if [[ $argument =~ ^(--[a-z-]+=)?/etc/(kubernetes|perch)(/.*)?$ ]]; then
      argument=${BASH_REMATCH[1]}$dir${BASH_REMATCH[3]}
    elif [[ $argument =~ ^(--[a-z-]+=)?/(run|var/lib)/perch(/.*)?$ ]]; then
      argument=${BASH_REMATCH[1]}$dir/state${BASH_REMATCH[3]}
    fi
    arguments+=("$argument")
  done
  KUBECONFIG=$work/kubeconfig PATH=$dir/unit:$work/bin:$PATH exec "$work/bin/perch" --config "$dir/perch.yaml" "${arguments[@]}"
}

# check_perch_command ARGUMENT... refuses the commands that write to paths which the agent configuration cannot move.
check_perch_command() {
  local argument may_be_value=false
  for argument; do
    case $argument in
    etcd | prepare-join | renew-certificates) refuse "perch $argument needs a real node, and was not run. See: perch help $argument" ;;
    -v | --verbose | -*=*) may_be_value=false ;;
    -*) may_be_value=true ;;
    *)
      $may_be_value || break
      may_be_value=false
      ;;
    esac
  done
}

run_systemctl() {
  local pattern='^(status|start|stop|restart|reload|(enable|disable)( --now)?) perch(\.service)?$'
  [[ $* =~ $pattern ]] || refuse "systemctl $* is not simulated, and was not run. Usage: systemctl status|start|stop|restart|reload|enable|disable perch"
  PATH=$dir/unit:$work/bin:$PATH exec "$dir/unit/systemctl" "${1/status/show}" "${@:2}"
}

run_on_node "${0##*/}" "$@"
