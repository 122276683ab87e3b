//go:build e2efleet

package multinode

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/perch-gitops/perch/test/framework/cluster"
)

// TestVerdict_OnThreeNodes reads the fleet page and `perch fleet status` in each state that an operator must tell apart.
func TestVerdict_OnThreeNodes(t *testing.T) {
	ctx := limit(t, 20*time.Minute)
	a := newAdoption(ctx, t)
	c := adoptWithKey(ctx, t, a, a.Nodes[:])
	tab := c.openFleetPage(ctx)
	look := func(name, verdict string, texts ...string) (printed string) {
		c.checkFleetPage(tab, append(texts, verdict)...)
		if printed = c.runInClone(ctx, "perch fleet status"); !strings.HasPrefix(printed, "Verdict:     "+verdict) {
			c.t.Errorf("the page says %q, but the command prints\n%s", verdict, printed)
		}
		c.checkLayouts(tab, name)
		return printed
	}

	c.run("a new cluster is well", func(t *testing.T) {
		c.runOnNode(ctx, c.Nodes[0], "perch etcd backup; perch etcd verify; perch sync --wait")
		look("well", "Well", "Add the recipients", "member cp-3, 1% of its quota", "expires in 364 days", " ago Certificate")
		if status := c.runOnNode(ctx, c.Nodes[1], "perch status | cat"); strings.Contains(status, "Warning:") || strings.Contains(status, "Next:") {
			t.Errorf("a new node needs its operator:\n%s", status)
		}
	})
	c.run("a rollout is a change, and its waits are no errors", func(t *testing.T) {
		c.runInClone(ctx, `sed -i 's/^    - kube-scheduler$/&\n    - --profiling=false/' base/kube-scheduler.yaml; git commit -qam 'Turn profiling off'; git push -q`)
		look("rollout", "Changing", "Turn profiling off", "1 of 3 nodes up to date; node")
		c.runInClone(ctx, "perch fleet wait")
		for _, m := range c.Nodes {
			if log := c.readAgentLog(m); strings.Contains(log, "error") {
				t.Errorf("%s has logged an error:\n%s", m.Name, log)
			}
		}
	})
	c.run("the subject of a blocked commit stays text", func(t *testing.T) {
		const markup = "<img src=x onerror=document.body.remove()>"
		c.runInClone(ctx, `sed -i 's/--leader-elect=/--leader-elcet=/' base/kube-scheduler.yaml; git commit -qam $'Tune \e[2J`+markup+`'; git push -q`)
		if printed := look("blocked", "Needs attention", markup+") is blocked"); strings.Contains(printed, "\x1b") || !strings.Contains(printed, markup) {
			t.Errorf("the command prints %q", printed)
		}
		c.runInClone(ctx, "git revert -n HEAD; git commit -qm 'Restore the scheduler'; git push -q; perch fleet wait")
	})
	c.run("a hold and a stopped agent need attention", func(*testing.T) {
		c.runOnNode(ctx, c.Nodes[1], "perch hold --reason repair")
		look("held", "Needs attention", "cp-2 is held")
		c.runOnNode(ctx, c.Nodes[1], "perch release --wait; systemctl stop perch")
		look("stopped", "Needs attention", "cp-2 has a stopped agent")
		c.runOnNode(ctx, c.Nodes[1], "systemctl start perch")
	})
	c.run("no node is up to date without Git", func(t *testing.T) {
		c.runInClone(ctx, "perch fleet wait")
		if err := os.Rename(c.repository.Dir, c.repository.Dir+".away"); err != nil {
			t.Fatal(err)
		}
		look("without-git", "Well", "the last fetch has failed on nodes cp-1, cp-2, cp-3", "3 nodes cannot fetch from Git", "0 of 3 up to date")
		c.runOnNode(ctx, c.Nodes[0], "perch status | cat", "has failed to fetch from Git")
		if err := os.Rename(c.repository.Dir+".away", c.repository.Dir); err != nil {
			t.Fatal(err)
		}
		c.checkFleetPage(tab, "Well", "3 of 3 up to date")
	})
	c.run("a dead node is named", func(t *testing.T) {
		if err := c.Nodes[2].CutPower(ctx); err != nil {
			t.Fatal(err)
		}
		diedAt := time.Now()
		c.await(5*time.Minute, "a survivor names the lost member", func() bool {
			time.Sleep(2 * time.Second)
			status, _ := c.tryOnNode(ctx, c.Nodes[0], "perch status | cat") // The next try may succeed.
			return strings.Contains(status, "the member cp-3 has not responded")
		})
		c.Say("the status has named the lost member after %s", time.Since(diedAt).Round(time.Second))
		look("dead", "Needs attention", "kubectl describe node cp-3", "2 of 3 up to date")
	})
}

// TestVerdict_AsksTheCluster causes the outages that no agent can report, after a rollout that must raise no alarm.
func TestVerdict_AsksTheCluster(t *testing.T) {
	ctx := limit(t, 25*time.Minute)
	// A kubelet cannot renew its Lease while its own API server restarts, which takes longer than the framework's short
	// grace period. This is the default of the controller manager's --node-monitor-grace-period.
	a := newAdoptionWith(ctx, t, cluster.Options{Grace: 50 * time.Second})
	c := adoptWithKey(ctx, t, a, a.Nodes[:])
	tab := c.openFleetPage(ctx)
	awaitVerdict := func(text string) {
		started := time.Now()
		c.await(2*time.Minute, "the verdict says: "+text, func() bool { return strings.Contains(c.runInClone(ctx, "sleep 2; perch fleet status"), text) })
		c.Say("the verdict says %q after %s", text, time.Since(started).Round(time.Second))
	}

	c.run("a good rollout shows its steps", func(t *testing.T) {
		c.runOnNode(ctx, c.Nodes[0], "perch etcd backup; perch etcd verify; perch sync --wait")
		awaitVerdict("reports no problem\n")
		c.runInClone(ctx, `sed -i -E 's/^    - kube-(apiserver|scheduler)$/&\n    - --profiling=false/' base/kube-*.yaml; git commit -qam 'Turn profiling off'; git push -q`)
		seen := map[string]bool{}
		c.await(15*time.Minute, "the rollout ends", func() bool {
			status := c.runInClone(ctx, "sleep 1; perch fleet status || true") // An API server may be restarting.
			if strings.Contains(status, "Needs attention") {
				t.Fatalf("a good rollout needs attention:\n%s", status)
			}
			page, _ := chromedp.Run(tab, chromedp.Evaluate[string]("document.body.innerText")) // The next try may succeed.
			for _, step := range []string{"rehearsing", "restarting", "soaking"} {
				// The second node may rehearse before its turn, which it does not publish.
				isDue := step == "rehearsing" || strings.Contains(page, "1 of 3 nodes up to date")
				if !seen[step] && isDue && strings.Contains(page, " is "+step) {
					seen[step] = true
					c.checkLayouts(tab, step)
				}
			}
			return strings.Contains(status, "Well:") && strings.Contains(status, "(Turn profiling off): 3 of 3")
		})
		if !seen["rehearsing"] || !seen["restarting"] || !seen["soaking"] {
			t.Errorf("the page has shown only the steps %v", seen)
		}
	})
	c.run("the last scheduler ends while all agents are killed", func(*testing.T) {
		for _, m := range c.Nodes {
			c.runOnNode(ctx, m, `kill -KILL "$(cat "$(dirname "$(command -v systemctl)")/pid")"; mv /etc/kubernetes/manifests/kube-scheduler.yaml /etc/kubernetes`)
		}
		awaitVerdict("Needs attention: no kube-scheduler has renewed")
		for _, m := range c.Nodes {
			c.runOnNode(ctx, m, "mv /etc/kubernetes/kube-scheduler.yaml /etc/kubernetes/manifests; systemctl restart perch")
		}
		for _, m := range c.Nodes {
			// The kill may have ended a restore drill, whose warning stays until its advice is followed.
			status := c.runOnNode(ctx, m, "perch sync --wait || true; perch status | cat || true")
			if strings.Contains(status, "drill was inconclusive") {
				c.runOnNode(ctx, m, "perch etcd backup; perch etcd verify; perch sync --wait")
			}
		}
		awaitVerdict("Well:")
	})
	c.run("etcd is full", func(t *testing.T) {
		if err := c.Nodes[0].RaiseNoSpace(ctx); err != nil {
			t.Fatal(err)
		}
		awaitVerdict("or etcd rejects writes")
		c.runOnNode(ctx, c.Nodes[0], "perch status | cat; perch etcd status | cat", "NOSPACE")
	})
}
