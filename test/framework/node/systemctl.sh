#!/usr/bin/env bash
# This script replaces systemctl in tests that have no systemd. It manages only perch.service, and runs the perch in PATH.
# Its directory holds the state of the unit: the files enabled, pid and perch.log. A file named config selects another
# agent configuration, like a drop-in that overrides ExecStart=.
set -euo pipefail
dir=$(dirname "$0")
config=$(cat "$dir/config" 2> /dev/null || echo /etc/perch/perch.yaml)

# is_active reports whether the agent is running. An agent that has exited may remain a zombie.
is_active() {
	[ -f "$dir/pid" ] && grep -qs '^State:.[^Z]' "/proc/$(cat "$dir/pid")/status"
}

start() {
	if ! is_active; then
		env -i "PATH=$PATH" perch run --config "$config" < /dev/null >> "$dir/perch.log" 2>&1 &
		echo $! > "$dir/pid"
	fi
}

list_starts() {
	grep -s 'agent started' "$dir/perch.log" || true
}

stop() {
	if is_active; then kill "$(cat "$dir/pid")"; fi
	while is_active; do sleep 0.05; done
	rm -f "$dir/pid"
}

if [[ " $* " != *" perch "* && " $* " != *" perch.service "* ]]; then
	echo "unknown unit: $*" >&2
	exit 1
fi
case $1 in
show)
	echo LoadState=loaded
	echo "ExecStart={ argv[]=perch run --config $config ; }"
	if is_active; then echo ActiveState=active; else echo ActiveState=inactive; fi
	if [ -e "$dir/enabled" ]; then echo UnitFileState=enabled; else echo UnitFileState=disabled; fi
	;;
enable)
	touch "$dir/enabled"
	if [[ $* == *--now* ]]; then start; fi
	;;
disable)
	rm -f "$dir/enabled"
	if [[ $* == *--now* ]]; then stop; fi
	;;
start) start ;;
stop) stop ;;
restart)
	stop
	starts=$(list_starts)
	start
	# The unit has Type=notify, so systemctl returns once the agent listens.
	while is_active && [ "$(list_starts)" = "$starts" ] && [ $SECONDS -lt 30 ]; do sleep 0.1; done
	;;
reload) kill -HUP "$(cat "$dir/pid")" ;;
*)
	echo "unknown command: $*" >&2
	exit 1
	;;
esac
