package maintenance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/perch-gitops/perch/cmd/perch/internal/node/operator"
	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
)

// alarmedEtcd is an etcd whose members n1, n2, … have the IDs 1, 2, …. A member's state is a letter that stands for its data,
// followed by its conditions. A removed member has no state.
type alarmedEtcd struct {
	states []string
	alarms []*pb.AlarmMember
}

type alarmedMember struct {
	grpc.ClientConnInterface
	cluster *alarmedEtcd
	id      uint64
}

func (e *alarmedEtcd) connect(address string) (grpc.ClientConnInterface, error) {
	m := alarmedMember{cluster: e}
	if _, err := fmt.Sscanf(address, "127.0.0.%d", &m.id); err != nil || m.is("down") {
		return nil, syscall.ECONNREFUSED
	}
	return m, nil
}

func (m alarmedMember) is(condition string) bool {
	return strings.Contains(m.cluster.states[m.id-1], condition)
}

// markedID is the ID of a member that happens to look like that of an undo's alarm.
const markedID = 0x7065<<48 | 2

func (m alarmedMember) publicID() uint64 {
	if m.is("marked") {
		return markedID
	}
	return m.id
}

func (m alarmedMember) Invoke(_ context.Context, _ string, request, response any, _ ...grpc.CallOption) error {
	result, err := m.respond(request)
	if target, ok := response.(proto.Message); ok && err == nil {
		proto.Merge(target, result)
	}
	return err
}

func (m alarmedMember) respond(request any) (proto.Message, error) {
	e := m.cluster
	header := &pb.ResponseHeader{MemberId: m.publicID(), Revision: 10}
	if m.is("behind") {
		header.Revision--
	}
	switch request := request.(type) {
	case *pb.StatusRequest:
		status := &pb.StatusResponse{Header: header, Leader: 1}
		for _, alarm := range e.alarms {
			status.Errors = append(status.Errors, alarm.String())
		}
		return status, nil
	case *pb.MemberListRequest:
		list := &pb.MemberListResponse{}
		var id uint64
		for _, state := range e.states {
			if id++; state != "" {
				urls := []string{fmt.Sprintf("http://127.0.0.%d:2379", id)}
				list.Members = append(list.Members, &pb.Member{ID: alarmedMember{cluster: e, id: id}.publicID(), Name: fmt.Sprint("n", id), ClientURLs: urls, IsLearner: state == "learner"})
			}
		}
		return list, nil
	case *pb.MemberRemoveRequest:
		e.states[request.ID-1] = ""
		return &pb.MemberRemoveResponse{}, nil
	case *pb.AlarmRequest:
		e.alarms = slices.DeleteFunc(e.alarms, func(a *pb.AlarmMember) bool { return a.MemberID == request.MemberID && a.Alarm == request.Alarm })
		return &pb.AlarmResponse{Alarms: e.alarms}, nil
	case *pb.HashKVRequest:
		return m.hash(header, request.Revision)
	}
	return nil, errors.ErrUnsupported
}

func (m alarmedMember) hash(header *pb.ResponseHeader, revision int64) (*pb.HashKVResponse, error) {
	hash := &pb.HashKVResponse{Header: header, Hash: uint32(m.cluster.states[m.id-1][0])}
	switch {
	case m.is("learner"), revision > header.Revision:
		return nil, errors.New("rejected")
	case m.is("cached") && revision != 0:
		hash.Hash = 'A'
	case m.is("compacted"):
		hash.CompactRevision++
	case m.is("balanced"):
		header.MemberId++
	case m.is("writing"):
		header.Revision++
	}
	if cmp.Or(revision, header.Revision) < 10 {
		hash.Hash += 100
	}
	return hash, nil
}

// agreeingConsole confirms each plan, after a change that happens while the operator reads it.
type agreeingConsole struct {
	recordingConsole
	meanwhile func()
}

func (c *agreeingConsole) Confirm(string) error {
	c.meanwhile()
	return nil
}

func parseAlarms(names string) (alarms []*pb.AlarmMember) {
	for name := range strings.FieldsSeq(names) {
		alarm := &pb.AlarmMember{Alarm: pb.AlarmType_CORRUPT}
		alarm.MemberID = map[string]uint64{"n1": 1, "n2": 2, "n3": 3, "former": 9, "marked": markedID, "full": 1, "undo": 0x7065<<48 | 1000}[name]
		if name == "full" {
			alarm.Alarm = pb.AlarmType_NOSPACE
		}
		alarms = append(alarms, alarm)
	}
	return alarms
}

func TestCluster_RemovesTheDamagedMember(t *testing.T) {
	for name, test := range map[string]struct {
		members, later, alarms, remove string
		isRefused                      bool
		wantAlarms, wantText           string
	}{
		"a member of the majority stays":         {members: "A A B", alarms: "n2", remove: "n2", isRefused: true, wantText: "member n3, run `perch etcd remove-member 3`"},
		"the damaged member may be local":        {members: "B A A", alarms: "n2", remove: "n2", isRefused: true, wantText: "n1 differs from that of n2 and n3"},
		"a member that has lost a write differs": {members: "A A B-behind", alarms: "n2", remove: "n2", isRefused: true, wantText: "at revision 9"},
		"a cached hash hides no damage":          {members: "A A B-cached", alarms: "n2", remove: "n2", isRefused: true},
		"a learner does not count":               {members: "A A B learner", alarms: "n2", remove: "n2", isRefused: true},
		"the check is repeated after the plan":   {members: "A A A", later: "A A B", alarms: "n2", remove: "n2", isRefused: true},
		"a former member's alarm guards damage":  {members: "A B", alarms: "former", remove: "9", isRefused: true, wantText: "restore a backup"},
		"an undo is no former member":            {members: "A A A", alarms: "undo", remove: "70650000000003e8", isRefused: true},

		"the alarm ends whichever member it names": {members: "A A B", alarms: "n2 nobody former", remove: "n3", wantText: "Disarmed the alarm CORRUPT"},
		"the alarm of an undo stays":               {members: "A A B", alarms: "n2 undo", remove: "n3", wantAlarms: "undo", wantText: "finish the undo"},
		"a member's alarm is no undo":              {members: "A A-marked B", alarms: "marked", remove: "n3"},
		"NOSPACE stays":                            {members: "A A B", alarms: "n2 full", remove: "n3", wantAlarms: "full", wantText: "perch etcd defrag"},
		"a second damaged member keeps the alarm":  {members: "A A B C A", alarms: "n3", remove: "n3", wantAlarms: "n3", wantText: "remove-member 4"},
		"an unseen member keeps the alarm":         {members: "A A B A down", alarms: "n2", remove: "n3", wantAlarms: "n2", wantText: "n5: no response"},
		"a lagging member keeps the alarm":         {members: "A A B A A-behind", alarms: "n2", remove: "n3", wantAlarms: "n2", wantText: "unavailable"},
		"a dead member can leave beside damage":    {members: "A down B A A", alarms: "n2", remove: "n2", wantAlarms: "n2", wantText: "remove-member 3"},
		"a tie keeps the alarm":                    {members: "A down B", alarms: "n2", remove: "n2", wantAlarms: "n2", wantText: "no majority shows"},
		"half of the members are no majority":      {members: "A A B C", alarms: "n2", remove: "n2", wantAlarms: "n2", wantText: "no majority shows"},
		"a dead member is not known to be damaged": {members: "A A down", alarms: "n2", remove: "n3", wantAlarms: "n2", wantText: "`etcdctl alarm disarm`; otherwise, run `perch etcd remove-member 2`"},
		"the only member cannot be removed":        {members: "A B", alarms: "n1", remove: "n2", wantAlarms: "n1", wantText: "otherwise, restore a backup"},

		"the named member leaves if all agree":     {members: "A A A", alarms: "n2", remove: "n2", wantText: "Hashes: all members agree"},
		"a former member's alarm ends":             {members: "A A", alarms: "former", remove: "9"},
		"lag is no damage":                         {members: "A A A-behind", alarms: "n2", remove: "n2", wantText: "Hashes: unavailable"},
		"another compact revision proves nothing":  {members: "A A B-compacted", alarms: "n2", remove: "n2", wantText: "different compact revisions"},
		"another member's response proves nothing": {members: "A A B-balanced", alarms: "n2", remove: "n2", wantText: "a different member responded"},
		"another revision proves nothing":          {members: "A A B-writing", alarms: "n2", remove: "n2", wantText: "still changing"},
		"other alarms cause no comparison":         {members: "A A B", alarms: "full undo", remove: "n2", wantAlarms: "full undo"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				manifest, err := render.Parse("etcd.yaml", []byte(memberManifest))
				if err != nil {
					t.Fatal(err)
				}
				members := &alarmedEtcd{states: strings.Fields(test.members), alarms: parseAlarms(test.alarms)}
				console := &agreeingConsole{meanwhile: func() { copy(members.states, strings.Fields(test.later)) }}
				client := etcd.New(etcd.Config{Dial: fakes.RefuseConnection, Connect: members.connect})

				err = Cluster{Etcd: client, Member: manifest, Operator: operator.Operator{Console: console}}.RemoveMember(t.Context(), test.remove)

				if text := fmt.Sprint(console.text, err); (err != nil) != test.isRefused || !strings.Contains(text, test.wantText) {
					t.Errorf("got %s\nwant %q, and a refusal: %t", text, test.wantText, test.isRefused)
				}
				if wantRemoval := !test.isRefused && test.remove != "9"; slices.Contains(members.states, "") != wantRemoval {
					t.Errorf("the members are %q, want a removal: %t", members.states, wantRemoval)
				}
				want := parseAlarms(test.wantAlarms)
				if got := strings.Count(console.text, "still stops all writes"); got != len(want) {
					t.Errorf("got %d warnings about alarms, want %d", got, len(want))
				}
				if test.isRefused {
					want = parseAlarms(test.alarms)
				}
				wasDisarmed := len(members.alarms) < len(parseAlarms(test.alarms))
				if strings.Contains(console.text, "Disarmed") != wasDisarmed {
					t.Errorf("got %s\nwant a report of a disarmed alarm: %t", console.text, wasDisarmed)
				}
				if fmt.Sprint(members.alarms) != fmt.Sprint(want) {
					t.Errorf("the alarms are %v, want %v", members.alarms, want)
				}
			})
		})
	}
}
