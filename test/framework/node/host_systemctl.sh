#!/usr/bin/env bash
# This script replaces systemctl on a Host. It runs the last ExecStart= of a service in /etc/systemd/system, and appends the output
# to /var/log/UNIT.log. It restarts nothing by itself, and runs no timers.
set -euo pipefail
shopt -s nullglob
verb=$1
options=" ${*:2} "

read_setting() {
	sed -n "s/^$1=//p" /dev/null "/etc/systemd/system/$unit".servic[e] "/etc/systemd/system/$unit.service.d"/*.conf | tail -n 1
}

# is_active reports whether the service is running. One that has exited may remain a zombie.
is_active() {
	[ -f "/run/$unit.pid" ] && grep -qs '^State:.[^Z]' "/proc/$(cat "/run/$unit.pid")/status"
}

list_starts() {
	grep -s 'agent started' "/var/log/$unit.log" || true
}

start() {
	local command starts
	command=$(read_setting ExecStart)
	if [ -z "$command" ] || is_active; then return; fi
	starts=$(list_starts)
	env -i -C / "PATH=$PATH" setsid sh -c "$(cat "$(read_setting EnvironmentFile)" 2> /dev/null || true)
		exec $command" < /dev/null >> "/var/log/$unit.log" 2>&1 &
	echo $! > "/run/$unit.pid"
	# perch.service has Type=notify, so systemctl returns once the agent listens.
	while [ "$unit" = perch ] && is_active && [ "$(list_starts)" = "$starts" ] && [ $SECONDS -lt 60 ]; do sleep 0.1; done
}

stop() {
	if is_active; then kill "$(cat "/run/$unit.pid")"; fi
	while is_active; do sleep 0.1; done
}

for unit in "${@:2}"; do
	[[ $unit != -* ]] || continue
	unit=${unit%.service}
	enabled=/etc/systemd/system/.$unit.enabled
	case $verb in
	show)
		echo LoadState=loaded
		echo "ExecStart={ argv[]=$(read_setting ExecStart) ; }"
		if is_active; then echo ActiveState=active; else echo ActiveState=inactive; fi
		if [ -e "$enabled" ]; then echo UnitFileState=enabled; else echo UnitFileState=disabled; fi
		;;
	status) [ -n "$(read_setting ExecStart)" ] || echo 'Loaded: not-found' ;;
	is-active) if is_active; then echo active; else exit 3; fi ;;
	is-enabled) [ -e "$enabled" ] ;;
	enable)
		touch "$enabled"
		if [[ $options == *" --now "* ]]; then start; fi
		;;
	disable)
		rm -f "$enabled"
		if [[ $options == *" --now "* ]]; then stop; fi
		;;
	start) start ;;
	stop) stop ;;
	restart)
		stop
		start
		;;
	reload) kill -HUP "$(cat "/run/$unit.pid")" ;;
	*)
		echo "unknown command: $*" >&2
		exit 1
		;;
	esac
done
