package etcd

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	corev1 "k8s.io/api/core/v1"
)

// Alarm is an alarm with the member that it names. etcd keeps it even if that member is removed.
type Alarm struct {
	Name string `json:"name"`
	// MemberID is empty if etcd could not tell which member is damaged (server/etcdserver/corrupt.go), and during an undo.
	MemberID string `json:"memberID,omitempty"`
	// Member is the name of that member. It is empty if the cluster no longer has it.
	Member string `json:"member,omitempty"`
	// IsUndo is true for the alarm with which the undo of a restore freezes the cluster.
	IsUndo bool `json:"undo,omitempty"`
}

// IsCorruption reports whether etcd has found damaged data.
func (a Alarm) IsCorruption() bool { return a.Name == AlarmCorrupt && !a.IsUndo }

func (a Alarm) String() string {
	switch {
	case a.IsUndo:
		return a.Name + " (undo of a restore)"
	case a.MemberID == "":
		return a.Name
	case a.Member == "":
		return a.Name + " (former member " + a.MemberID + ")"
	default:
		return a.Name + " (member " + a.Member + ")"
	}
}

// AdviseOnCorruption returns the next step under the alarm CORRUPT. It relies on CompareHashes.
func (s ClusterStatus) AdviseOnCorruption() string {
	const restore = "restore a backup as docs/disaster.md describes"
	remove := func(id string) string { return "run `perch etcd remove-member " + id + "` on a node that stays" }
	fallback := restore
	for _, alarm := range s.MemberAlarms {
		if alarm.IsUndo {
			return "finish the undo of the restore, which has raised the alarm"
		}
		if alarm.IsCorruption() && alarm.MemberID != "" && (alarm.Member == "" || len(s.Members) > 1) {
			fallback = remove(alarm.MemberID)
		}
	}
	switch h := s.Hashes; {
	case len(h.Damaged) > 0:
		return "to remove the damaged member " + s.joinNames(h.Damaged[:1]) + ", " + remove(h.Damaged[0])
	case h.Result == HashesDiffer:
		return "start any member that is down, and run `perch etcd status` again; if no majority agrees, " + restore
	case h.Result == HashesAgree:
		return "if the damaged member has already been removed, run `etcdctl alarm disarm`; otherwise, " + fallback
	default:
		return "start or remove any member that is down or a learner, and run `perch etcd status` again; as a last resort, " + fallback
	}
}

// memberAlarmPattern matches an alarm among the errors of a status (server/etcdserver/api/v3rpc/maintenance.go).
var memberAlarmPattern = regexp.MustCompile(`(?:memberID:\s*(\d+)\s+)?alarm:\s*([A-Z_]+)`)

// listMemberAlarms returns the sorted alarms that any member reports.
func (c cluster) listMemberAlarms() (alarms []Alarm) {
	names := map[uint64]string{}
	var texts []string
	for _, m := range c.members {
		names[m.id] = m.name
		texts = append(texts, m.status.GetErrors()...)
	}
	for _, match := range memberAlarmPattern.FindAllStringSubmatch(strings.Join(texts, ";"), -1) {
		id, _ := strconv.ParseUint(match[1], 10, 64)
		alarm := Alarm{Name: match[2], Member: names[id]}
		alarm.IsUndo = alarm.Member == "" && decodeFrozenRevision(id) != 0
		if id != 0 && !alarm.IsUndo {
			alarm.MemberID = fmt.Sprintf("%x", id)
		}
		alarms = append(alarms, alarm)
	}
	slices.SortFunc(alarms, func(a, b Alarm) int { return strings.Compare(a.String(), b.String()) })
	return slices.Compact(alarms)
}

// listAlarms returns the sorted names of the alarms that any member reports.
func (c cluster) listAlarms() []string {
	active := []string{}
	for _, m := range c.members {
		active = append(active, parseAlarms(m.status)...)
	}
	slices.Sort(active)
	return slices.Compact(active)
}

// parseAlarms returns the sorted names of the alarms in a status, which may be nil.
func parseAlarms(status *etcdserverpb.StatusResponse) (names []string) {
	for _, message := range status.GetErrors() {
		if match := alarmPattern.FindStringSubmatch(message); match != nil {
			names = append(names, match[1])
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// DisarmAlarms deactivates all alarms, and returns their number. Each needs the ID of the member that has raised it, which
// after a restore no longer exists.
func (e *Client) DisarmAlarms(ctx context.Context, pod *corev1.Pod) (count int, err error) {
	return e.disarmAlarms(ctx, pod, func(*etcdserverpb.AlarmMember) bool { return true })
}

// DisarmAlarmsOf is like DisarmAlarms, but keeps the alarms that name another member.
func (e *Client) DisarmAlarmsOf(ctx context.Context, pod *corev1.Pod, memberID string) (count int, err error) {
	return e.disarmAlarms(ctx, pod, func(a *etcdserverpb.AlarmMember) bool { return memberID == fmt.Sprintf("%x", a.MemberID) })
}

// DisarmCorruption deactivates the alarm CORRUPT, whichever members it names, but keeps that of an undo.
func (e *Client) DisarmCorruption(ctx context.Context, pod *corev1.Pod, members []MemberStatus) error {
	_, err := e.disarmAlarms(ctx, pod, func(a *etcdserverpb.AlarmMember) bool {
		isMember := slices.ContainsFunc(members, func(m MemberStatus) bool { return m.id == a.MemberID })
		return a.Alarm == etcdserverpb.AlarmType_CORRUPT && (isMember || decodeFrozenRevision(a.MemberID) == 0)
	})
	return err
}

func (e *Client) disarmAlarms(ctx context.Context, pod *corev1.Pod, matches func(*etcdserverpb.AlarmMember) bool) (count int, err error) {
	err = e.callMember(ctx, pod, nil, 2*e.config.Timeout, func(ctx context.Context, conn grpc.ClientConnInterface) error {
		maintenance := etcdserverpb.NewMaintenanceClient(conn)
		active, err := maintenance.Alarm(ctx, &etcdserverpb.AlarmRequest{Action: etcdserverpb.AlarmRequest_GET})
		for _, alarm := range active.GetAlarms() {
			if err == nil && matches(alarm) {
				_, err = maintenance.Alarm(ctx, &etcdserverpb.AlarmRequest{Action: etcdserverpb.AlarmRequest_DEACTIVATE, MemberID: alarm.MemberID, Alarm: alarm.Alarm})
				count++
			}
		}
		return err
	})
	if err != nil {
		return 0, fmt.Errorf("disarm etcd's alarms: %w", err)
	}
	return count, nil
}
