package attack

import "fmt"

// Where things are in the good fleet.
const (
	fleetFile     = "perch.yaml"
	overlay       = "overlays/cp"
	kustomization = overlay + "/kustomization.yaml"
	webPod        = overlay + "/web.yaml"
	basePod       = "base/keeper.yaml"
)

// good is a fleet that a node takes. Another number makes another image of one of its Pods.
func good(number int) fleet {
	return fleet{}.with(
		fleetFile, "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays:\n- {path: overlays/cp, nodeSelector: {}}\n",
		kustomization, "resources: [../../base, web.yaml]\n",
		webPod, pod("web", fmt.Sprint("example.com/web:", number)),
		"base/kustomization.yaml", "resources: [keeper.yaml]\n",
		basePod, pod("keeper", "example.com/keeper:1"),
	)
}

func pod(name, image string) string {
	return fmt.Sprintf("apiVersion: v1\nkind: Pod\nmetadata: {name: %s, namespace: kube-system}\nspec: {containers: [{name: %[1]s, image: %q}]}\n", name, image)
}
