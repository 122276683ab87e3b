package fleet

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/perch-gitops/perch/sync/fleet/apiclient"
)

// InspectWithKubelets is like InspectHealth, but also lists the Nodes without perch, of which there may be thousands.
func InspectWithKubelets(ctx context.Context, c Config) (Fleet, error) {
	f, err := InspectHealth(ctx, c)
	if err != nil || !slices.ContainsFunc(f.Members, func(m Member) bool { return m.Kubernetes != nil }) {
		return f, err
	}
	client, err := newAPIClient(c, defaultTimeouts.request)
	if err != nil {
		return f, err
	}
	defer client.Close()
	f.Kubelets = map[string]string{}
	for _, m := range f.Members {
		f.Kubelets[m.Name] = m.KubeletVersion
	}
	return f, client.addOtherKubelets(ctx, f.Kubelets)
}

// nodeTable is what `kubectl get nodes` receives. A server without tables sends the Nodes instead.
type nodeTable struct {
	metav1.Table
	Items []corev1.Node `json:"items"`
}

// addOtherKubelets adds the versions of the Nodes that are in no group. A whole Node, with its images, is a hundred times larger than
// its row (https://kubernetes.io/docs/reference/using-api/api-concepts/#receiving-resources-as-tables).
func (c *apiClient) addOtherKubelets(ctx context.Context, versions map[string]string) error {
	header := http.Header{"Accept": {"application/json;as=Table;g=meta.k8s.io;v=v1,application/json"}}
	query := newPageQuery("!"+LabelGroup, tablePageSize)
	query.Set("includeObject", "None")
	for {
		var page nodeTable
		if err := c.Do(ctx, apiclient.Request{Method: http.MethodGet, Path: "/api/v1/nodes?" + query.Encode(), Header: header}, &page); err != nil {
			return err
		}
		for _, node := range page.Items {
			versions[node.Name] = node.Status.NodeInfo.KubeletVersion
		}
		column := slices.IndexFunc(page.ColumnDefinitions, func(d metav1.TableColumnDefinition) bool { return d.Name == "Version" })
		for _, row := range page.Rows {
			if column > 0 && column < len(row.Cells) {
				versions[fmt.Sprint(row.Cells[0])] = fmt.Sprint(row.Cells[column])
			}
		}
		if page.Continue == "" {
			return nil
		}
		query.Set("continue", page.Continue)
	}
}
