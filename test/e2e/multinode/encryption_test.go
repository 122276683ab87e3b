//go:build e2efleet

package multinode

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/perch-gitops/perch/internal/sops"
	"github.com/perch-gitops/perch/internal/testing/manual"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/test/framework/built"
	"github.com/perch-gitops/perch/test/framework/cluster"
)

// keyCluster is an adopted cluster with the graceful settings, whose nodes and operator share an age key.
type keyCluster struct {
	*adoption
	// environment gives the operator sops, kubectl and that key.
	environment string
	commands    int
}

func newKeyCluster(ctx context.Context, t *testing.T) *keyCluster {
	t.Helper()
	haproxy, err := os.ReadFile("../../../examples/configmaps/load-balancer/haproxy.cfg")
	if err != nil {
		t.Fatal(err)
	}
	a := newAdoptionWith(ctx, t, cluster.Options{HAProxy: string(haproxy)})
	return adoptWithKey(ctx, t, a, a.Nodes[:])
}

// adoptWithKey adopts some nodes of a cluster, with short soaks and frequent polls.
func adoptWithKey(ctx context.Context, t *testing.T, a *adoption, nodes []*cluster.Member) *keyCluster {
	t.Helper()
	sopsProgram, err := built.Sops()
	if err != nil {
		t.Fatal(err)
	}
	kubectl, err := built.Kubectl()
	if err != nil {
		t.Fatal(err)
	}
	key := copyAgeKey(t)
	identities, err := sops.ReadIdentities([]string{key})
	if err != nil {
		t.Fatal(err)
	}
	blocks := readAdoptionCommands(t)
	c := &keyCluster{adoption: a}
	c.environment = fmt.Sprintf("export PATH=$PATH:%s:%s SOPS_AGE_KEY_FILE=%s\n", filepath.Dir(sopsProgram), filepath.Dir(kubectl), key)
	for _, absent := range cluster.Names[len(nodes):] {
		blocks[0] = strings.NewReplacer(" --from "+absent+".tar", "", " "+absent, "").Replace(blocks[0])
	}
	c.runOnLaptop(ctx, ".", blocks[0])
	for _, m := range nodes {
		c.runOnNode(ctx, m, "install -m 600 "+key+" /etc/perch/age.txt\n"+
			"printf '%s\\n' 'apiVersion: perch/v1alpha1' 'kind: AgentConfiguration' 'health: {soak: 3s}' 'source: {schedule: \"@every 5s\"}' > /etc/perch/perch.yaml")
		c.runOnNode(ctx, m, blocks[1], "No Pod was restarted.")
	}
	c.runOnLaptop(ctx, "fleet", "perch fleet wait --timeout 1m")
	if printed := c.runOnLaptop(ctx, "fleet", manual.Blocks(t, "docs/secrets.md", "Set up", "sh")[0]); !strings.Contains(printed, identities[0].Recipient) {
		t.Errorf("the nodes' key is not among the recipients:\n%s", printed)
	}
	rules := strings.ReplaceAll(manual.Blocks(t, "docs/secrets.md", "Set up", "yaml")[0], "age1…, age1…", identities[0].Recipient)
	c.runInClone(ctx, "cat > .sops.yaml <<'END'\n"+rules+"END\ngit add -A; git commit -qm 'Add the recipients'\n"+pushCommand)
	return c
}

func (c *keyCluster) runInClone(ctx context.Context, commands string) string {
	c.t.Helper()
	return c.runOnLaptop(ctx, "fleet", c.environment+commands)
}

var (
	printedCommandPattern = regexp.MustCompile(`(?m)^  ((?:git|perch) (?:.*&&\n)*.*)$`)
	wayBackPattern        = regexp.MustCompile(`To restore an older one.*\n\n(.*\n)\n.*\n\n(.*\n)\n`)
	firstKeyPattern       = regexp.MustCompile(`used for writing: ([\w-]+)`)
)

// followOutput runs a command, and the commands that it prints, until it no longer asks to be run again. It returns the key
// that then encrypts.
func (c *keyCluster) followOutput(ctx context.Context, command string) (key string) {
	c.t.Helper()
	for {
		output := c.runInClone(ctx, command)
		c.commands++
		for _, match := range printedCommandPattern.FindAllStringSubmatch(wayBackPattern.ReplaceAllString(output, ""), -1) {
			if strings.HasPrefix(match[1], "perch etcd ") {
				c.runOnNode(ctx, c.Nodes[0], strings.Replace(match[1], "defrag", "defrag --yes", 1))
			} else {
				c.runInClone(ctx, match[1])
			}
			c.commands++
		}
		if !strings.Contains(output, "run this command again") {
			return firstKeyPattern.FindStringSubmatch(output)[1]
		}
	}
}

// TestEncryption_OnThreeNodes enables encryption and rotates its key with only the commands that perch prints.
func TestEncryption_OnThreeNodes(t *testing.T) {
	ctx := limit(t, 45*time.Minute)
	c := newKeyCluster(ctx, t)
	c.runInClone(ctx, "echo 'components: [../components/graceful]' >> base/kustomization.yaml; git commit -qam 'Restart gracefully'; git push -q; perch fleet wait")
	c.runInClone(ctx, "for i in $(seq 10); do for namespace in default kube-system; do kubectl create secret generic idle-$i -n $namespace --from-literal=password=hunter2; done; done")
	commands := strings.Split(manual.Blocks(t, "docs/secrets.md", "Encryption at rest", "sh")[0], "\n")
	var first string

	c.run("encryption is enabled", func(t *testing.T) {
		defer c.startSecretClient(ctx, t)()
		first = c.followOutput(ctx, commands[0])
		c.expectStoredWith(ctx, t, first)
	})
	c.run("the key is rotated", func(t *testing.T) {
		defer c.startSecretClient(ctx, t)()
		second := c.followOutput(ctx, commands[1])
		if second == first {
			t.Errorf("the key is still %s", first)
		}
		c.expectStoredWith(ctx, t, second)
		t.Logf("enabling encryption and rotating its key took %d commands", c.commands)
	})
	c.run("the old key is retired", func(t *testing.T) {
		defer c.startSecretClient(ctx, t)()
		key := c.followOutput(ctx, strings.Replace(commands[2], "KEY", first, 1))
		c.runInClone(ctx, "perch fleet wait")
		c.expectStoredWith(ctx, t, key)
	})
}

// expectStoredWith checks that every etcd member has every Secret under one key.
func (c *keyCluster) expectStoredWith(ctx context.Context, t *testing.T, key string) {
	t.Helper()
	var secrets corev1.SecretList
	if err := c.Do(ctx, http.MethodGet, "/api/v1/secrets", nil, &secrets); err != nil || len(secrets.Items) < 20 {
		t.Fatalf("the cluster has %d Secrets: %v", len(secrets.Items), err)
	}
	for _, secret := range secrets.Items {
		for _, m := range c.Nodes {
			stored, err := m.EtcdGet(ctx, "/registry/secrets/"+secret.Namespace+"/"+secret.Name)
			if err != nil || !bytes.HasPrefix(stored, []byte("k8s:enc:secretbox:v1:"+key+":")) {
				t.Errorf("etcd on %s has the Secret %s as %.50q, %v; want the key %s", m.Name, secret.Name, stored, err, key)
			}
		}
	}
	t.Logf("%d Secrets were checked for the key %s", len(secrets.Items), key)
}

// startSecretClient writes a Secret and reads it back through the load balancer, until stop is called. It has client-go's
// defaults, and any error fails the test.
func (c *keyCluster) startSecretClient(ctx context.Context, t *testing.T) (stop func()) {
	config, err := clientcmd.BuildConfigFromFlags("", c.Kubeconfig)
	if err != nil {
		t.Fatal(err)
	}
	config.Proxy = func(*http.Request) (*url.URL, error) { return nil, nil }
	config.QPS = 50
	client, err := dynamic.NewForConfig(config)
	if err != nil {
		t.Fatal(err)
	}
	secrets := client.Resource(corev1.SchemeGroupVersion.WithResource("secrets")).Namespace(metav1.NamespaceDefault)
	writeAndRead := func(value string) error {
		body := fmt.Appendf(nil, `{apiVersion: v1, kind: Secret, metadata: {name: busy, labels: {value: "%s"}}, stringData: {value: "%[1]s"}}`, value)
		if _, err := secrets.Patch(ctx, "busy", types.ApplyPatchType, body, metav1.PatchOptions{FieldManager: "test"}); err != nil {
			return err
		}
		read, err := secrets.Get(ctx, "busy", metav1.GetOptions{})
		if err == nil && read.GetLabels()["value"] != value {
			return fmt.Errorf("read the value %s after writing %s", read.GetLabels()["value"], value)
		}
		return err
	}
	running, cancel := context.WithCancel(ctx)
	var done sync.WaitGroup
	done.Go(func() {
		count := 0
		for ; wait.Sleep(running, 200*time.Millisecond); count++ {
			if err := writeAndRead(strconv.Itoa(count)); err != nil {
				t.Errorf("%s: the client has failed: %v", time.Now().Format(time.TimeOnly), err)
			}
		}
		t.Logf("the client has written and read a Secret %d times", count)
	})
	return func() {
		cancel()
		done.Wait()
	}
}
