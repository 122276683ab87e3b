package etcd

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/render"
)

func TestSelectMember_TellsASecondEtcdApart(t *testing.T) {
	parse := func(name, command string) render.Manifest {
		program, _, _ := strings.Cut(command, " ")
		m, err := render.Parse(name+".yaml", fmt.Appendf(nil, `--- {apiVersion: v1, kind: Pod, metadata: {name: %s, namespace: kube-system},
spec: {containers: [{name: c, image: %s, command: ["%s"]}]}}`, name, program, strings.ReplaceAll(command, " ", `", "`)))
		if err != nil {
			t.Fatal(err)
		}
		return m
	}
	member := func(name, address string) render.Manifest {
		return parse(name, "etcd --listen-client-urls=https://"+address)
	}
	server := func(main, events string) render.Manifest {
		return parse("kube-apiserver", "kube-apiserver --etcd-servers=https://"+main+" --etcd-servers-overrides=/events#https://"+events)
	}
	const first, second = "127.0.0.1:2379", "127.0.0.1:2383"
	for name, c := range map[string]struct {
		installed     render.Manifests
		want, skipped string
		err           error
	}{
		"the API server decides":        {render.Manifests{member("etcd", second), member("main", first), server(first, second)}, "main", "the etcd for events at https://" + second, nil},
		"only the events are local":     {render.Manifests{member("etcd", first), server("192.0.2.1:2379", first)}, "", "the etcd for events at https://" + first, ErrExternal},
		"otherwise the name decides":    {render.Manifests{member("etcd-events", second), member("etcd", first)}, "etcd", "the etcd in Pod kube-system/etcd-events", nil},
		"nothing decides":               {render.Manifests{member("etcd-events", second), member("etcd-main", first)}, "", "", ErrSeveralMembers},
		"a single member needs no name": {render.Manifests{member("store", first)}, "store", "", nil},
	} {
		t.Run(name, func(t *testing.T) {
			selected, err := SelectMember(c.installed)
			if skipped := strings.Join(ListSkipped(c.installed), "; "); selected.Name != c.want || !errors.Is(err, c.err) || skipped != c.skipped {
				t.Errorf("selected %q, skipped %q, error %v", selected.Name, skipped, err)
			}
		})
	}
}
