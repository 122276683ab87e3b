//go:build e2e

package etcdmembers

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/guard"
)

// mayChange has what speaks against it as an error.
func mayChange(t *testing.T, perch *etcd.Client, old, next *corev1.Pod) error {
	t.Helper()
	objections, err := perch.CheckRestart(t.Context(), old, next)
	return errors.Join(err, guard.NewError(objections))
}

// may wants the member to be spared, for which there is a minute.
func (m *member) may(t *testing.T, next ...func(*corev1.Pod)) {
	t.Helper()
	eventually(t, m.name+" may be changed", func() error { return mayChange(t, m.cluster.perch(), m.pod(), m.pod(next...)) })
}

// mayNot wants an objection that says all of these, within the bounds that are promised.
func (m *member) mayNot(t *testing.T, next *corev1.Pod, of string, says ...string) {
	t.Helper()
	started := time.Now()
	err := mayChange(t, m.cluster.perch(), m.pod(), next)
	took := time.Since(started)
	var refusal *guard.Error
	if !errors.As(err, &refusal) {
		t.Fatalf("%s: got %v, want a refusal", m.name, err)
	}
	for _, want := range says {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %q, want %q in it", m.name, err, want)
		}
	}
	if last := refusal.Objections[len(refusal.Objections)-1]; last.Of != of {
		t.Errorf("%s: got an objection of %q, want %q", m.name, last.Of, of)
	}
	if took > longest {
		t.Errorf("it took %s", took)
	}
}

// unclear wants an error that is neither a permission nor an objection.
func unclear(t *testing.T, err error, says string) {
	t.Helper()
	var refusal *guard.Error
	if err == nil || errors.As(err, &refusal) || !strings.Contains(err.Error(), says) {
		t.Errorf("got %v, want an error with %q", err, says)
	}
}

func TestThreeMembersSpareOneAtATime(t *testing.T) {
	c := newCluster(t, "3.6", "3.6", "3.6")
	a, b, third := c.members[0], c.members[1], c.members[2]
	for _, m := range c.members {
		m.may(t, image("3.7.3-0"))
	}
	a.mayNot(t, a.pod(image("3.8.0-0")), "", "the new version is 3.8.0", "more than one minor version apart")

	b.signal(t, syscall.SIGSTOP)
	a.mayNot(t, a.pod(), "", "member cp-2 is not healthy", "no response")
	b.signal(t, syscall.SIGCONT)
	a.may(t)

	b.kill()
	eventually(t, "cp-3 has a leader still", func() error { return leads(t, third) })
	a.mayNot(t, a.pod(), "", "member cp-2 is not healthy", "not listening")
	third.mayNot(t, third.pod(), "", "member cp-2 is not healthy")
	started := time.Now()
	if err := mayChange(t, c.perch(), b.pod(), b.pod()); err != nil {
		t.Errorf("a member that is down is not needed: %v", err)
	}
	if took := time.Since(started); took < patience {
		t.Errorf("%s was enough to call it down", took)
	}

	third.kill()
	a.unled(t)
	if err := mayChange(t, c.perch(), a.pod(), a.pod()); err != nil {
		t.Errorf("where the quorum is lost nothing rests on the last one: %v", err)
	}
	b.start(t)
	third.start(t)
	for _, m := range c.members {
		m.ready(t)
		m.may(t)
	}
}

func leads(t *testing.T, m *member) error {
	t.Helper()
	if s := m.status(t); s.Leader == 0 || len(s.Errors) > 0 {
		return errors.New("it has none")
	}
	return nil
}

func (m *member) unled(t *testing.T) {
	t.Helper()
	eventually(t, m.name+" has lost its leader", func() error {
		if m.status(t).Leader != 0 {
			return errors.New("it has one")
		}
		return nil
	})
}

func TestTwoMembersSpareNone(t *testing.T) {
	c := newCluster(t, "3.7", "3.7")
	for _, m := range c.members {
		m.mayNot(t, m.pod(), "2 members", "needs both members for a quorum")
	}
	c.members[1].signal(t, syscall.SIGSTOP)
	err := mayChange(t, c.perch(), c.members[0].pod(), nil)
	c.members[1].signal(t, syscall.SIGCONT)
	var refusal *guard.Error
	if err != nil && (!errors.As(err, &refusal) || refusal.Objections[0].Of != "") {
		t.Errorf("got %v: an override of the second would hide that the other one is unhealthy", err)
	}
}

func TestTheOnlyMemberHasNobodyElse(t *testing.T) {
	c := newCluster(t, "3.6")
	c.members[0].may(t, image("3.7.3-0"))
	c.members[0].mayNot(t, c.members[0].pod(image("3.8.1-0")), "", "more than one minor")
}

func TestMembersOfTwoVersions(t *testing.T) {
	c := newCluster(t, "3.6", "3.6", "3.6")
	for _, m := range c.members { // as an upgrade goes
		m.may(t, image("3.7.3-0"))
		m.kill()
		m.version = "3.7"
		m.start(t)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		if err := c.perch().WaitForRejoin(ctx, m.pod(), func() {}); err != nil {
			t.Fatal(err)
		}
		cancel()
		if m == c.members[0] {
			c.members[1].mayNot(t, c.members[1].pod(image("3.8.0")), "", "member cp-2 is etcd 3.6", "the new version is 3.8.0")
			c.members[1].mayNot(t, c.members[1].pod(image("3.5.9")), "", "the new version is etcd 3.5.9", "member cp-1 is 3.7")
		}
	}
}

func TestWhoIsAddedIsWaitedFor(t *testing.T) {
	c := newCluster(t, "3.7", "3.7", "3.7")
	for _, learner := range []bool{true, false} {
		m := c.member(t, "3.7")
		m.state = "existing"
		var id uint64
		eventually(t, "a member is added", func() error { // only once the others are connected
			return c.members[0].do(func(ctx context.Context, conn *grpc.ClientConn) error {
				answer, err := pb.NewClusterClient(conn).MemberAdd(ctx, &pb.MemberAddRequest{PeerURLs: []string{m.peerURL()}, IsLearner: learner})
				id = answer.GetMember().GetID()
				return err
			})
		})
		if learner {
			m.start(t)
			eventually(t, "the learner has started", func() error {
				return m.do(func(ctx context.Context, conn *grpc.ClientConn) error {
					_, err := pb.NewMaintenanceClient(conn).Status(ctx, &pb.StatusRequest{})
					return err
				})
			})
			c.members[0].mayNot(t, nil, "", "is still a learner", "etcdctl member promote")
			eventually(t, "the learner is promoted", func() error {
				return c.members[0].do(func(ctx context.Context, conn *grpc.ClientConn) error {
					_, err := pb.NewClusterClient(conn).MemberPromote(ctx, &pb.MemberPromoteRequest{ID: id})
					return err
				})
			})
			c.members[0].may(t)
			continue
		}
		c.members[0].mayNot(t, nil, "", m.peerURL(), "was added but has not started")
		c.members[0].must(t, func(ctx context.Context, conn *grpc.ClientConn) error {
			_, err := pb.NewClusterClient(conn).MemberRemove(ctx, &pb.MemberRemoveRequest{ID: id})
			return err
		})
		c.members[0].may(t)
	}
}

func TestAlarms(t *testing.T) {
	c := newCluster(t, "3.7", "3.7", "3.7")
	for _, tt := range []struct {
		alarm pb.AlarmType
		of    string
	}{{pb.AlarmType_NOSPACE, "alarm NOSPACE"}, {pb.AlarmType_CORRUPT, ""}} {
		alarm := func(action pb.AlarmRequest_AlarmAction) {
			id := c.members[1].status(t).Header.MemberId
			c.members[0].must(t, func(ctx context.Context, conn *grpc.ClientConn) error {
				_, err := pb.NewMaintenanceClient(conn).Alarm(ctx, &pb.AlarmRequest{Action: action, MemberID: id, Alarm: tt.alarm})
				return err
			})
		}
		alarm(pb.AlarmRequest_ACTIVATE)
		eventually(t, "the alarm is raised", func() error {
			if len(c.members[0].status(t).Errors) == 0 {
				return errors.New("it is not")
			}
			return nil
		})
		c.members[0].mayNot(t, nil, tt.of, "alarm "+tt.alarm.String()+" is active")
		alarm(pb.AlarmRequest_DEACTIVATE)
		c.members[0].may(t)
	}
}

func TestAMemberThatCannotBeAskedIsNoPermission(t *testing.T) {
	c := newCluster(t, "3.7")
	m := c.members[0]
	stranger := newAuthority(t, filepath.Join(c.dir, "stranger"))
	stranger.issue(t, "client")
	ask := func(edit ...func(*etcd.Config)) error { return mayChange(t, c.perch(edit...), m.pod(), nil) }
	unclear(t, ask(func(c *etcd.Config) { c.CertificateAuthority = stranger.at("ca.crt") }), "TLS handshake failed")
	unclear(t, ask(func(c *etcd.Config) {
		c.ClientCertificate, c.ClientKey = stranger.at("client.crt"), stranger.at("client.key")
	}), "TLS handshake failed")
	unclear(t, ask(func(c *etcd.Config) { c.ClientCertificate, c.ClientKey = stranger.at("no.crt"), stranger.at("no.key") }), "no such file")
	unclear(t, ask(func(c *etcd.Config) { c.Endpoint = "http" + strings.TrimPrefix(m.url(), "https") }), "query etcd")
	unclear(t, ask(func(c *etcd.Config) { c.Endpoint = "https://127.0.0.1:1" }), "but the peer address")
	unclear(t, mayChange(t, c.perch(), m.pod(func(pod *corev1.Pod) { pod.Spec.Containers[0].Args = []string{"--name=cp-9"} }), nil), "the Pod's --name is cp-9")
	m.signal(t, syscall.SIGSTOP)
	started := time.Now()
	unclear(t, ask(), "if it is hung, stop it")
	if took := time.Since(started); took > longest {
		t.Errorf("it took %s", took)
	}
	m.signal(t, syscall.SIGCONT)
	m.may(t)
}

// A member that starts while there is no quorum opens its port, and answers nobody there.
func TestAMemberThatStartsWithoutAQuorumMayBeChanged(t *testing.T) {
	c := newCluster(t, "3.7", "3.7", "3.7")
	for _, m := range c.members {
		m.kill()
	}
	m := c.members[0]
	m.start(t)
	m.may(t)
	silent := m.pod(func(pod *corev1.Pod) {
		command := pod.Spec.Containers[0].Command
		for i, flag := range command {
			if strings.HasPrefix(flag, "--listen-metrics-urls") {
				command[i] = "--listen-metrics-urls="
			}
		}
	})
	unclear(t, mayChange(t, c.perch(), silent, nil), "may be starting or overloaded")
	c.members[1].start(t)
	m.ready(t)
	m.mayNot(t, nil, "", "member cp-3 is not healthy")
}

func TestNobodyAnswersForAnotherMember(t *testing.T) {
	c := prepared(t, "3.7", "3.7", "3.7")
	c.members[2].advertised = c.members[0].url()
	for _, m := range c.members {
		m.start(t)
	}
	for _, m := range c.members {
		m.ready(t)
	}
	c.members[0].mayNot(t, nil, "", "member cp-3 is not healthy", "a different member (")
}
