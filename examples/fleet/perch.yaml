# This fleet file maps overlays to nodes. A node's labels come from its agent configuration.
apiVersion: perch/v1alpha1
kind: Fleet
overlays:
- path: overlays/control-plane
  nodeSelector:
    matchLabels:
      node-role.kubernetes.io/control-plane: ""
# Groups roll out in order, with up to maxUnavailable nodes at a time. This requires kubernetes.identity on each agent.
# Nodes that match no group (all nodes, if there are no groups) roll out last, one at a time, in the group "default".
rollout:
  groups:
  - name: control-plane
    nodeSelector:                # nodeNames also works, as for overlays. A node belongs to the first matching group.
      matchLabels:
        node-role.kubernetes.io/control-plane: ""
    maxUnavailable: 1            # This can be a percentage. Nodes that are not Ready count as unavailable.
    # soak: 30m                  # The group must run a commit for this long before the next group starts.
    # pause: true                # No new changes start in this group or in later groups.
# Maintenance windows restrict when nodes may change. By default, they may change at any time.
# windows:
# - nodeSelector: {}             # Select nodes as above. Every matching node waits for the window.
#   schedule: "0 2 * * 6"        # Saturdays at 02:00
#   duration: 4h
#   timeZone: Europe/Berlin
# allowUrgent: true              # A commit whose message ends with "Priority: now" bypasses the windows.
