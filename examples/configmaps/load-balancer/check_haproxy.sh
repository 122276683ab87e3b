#!/bin/sh
# Looks for a listener (state 0A) on haproxy's port. A request could also fail because the API servers or the node are busy.
exec grep -qs ":$(printf %04X 8443) 0*:0000 0A" /proc/net/tcp /proc/net/tcp6
