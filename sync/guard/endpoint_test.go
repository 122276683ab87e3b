package guard

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
)

func TestCheckEndpointAddress(t *testing.T) {
	newPod := func(program, argument, config string) render.Manifest {
		text := fmt.Sprintf("apiVersion: v1\nkind: Pod\nmetadata: {name: %s}\nspec: {containers: [{name: a, image: a, command: [%[1]s, %q]}]}\n", program, argument)
		manifest, err := render.Parse(program+".yaml", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		manifest.Volumes = []configmap.Directory{{Files: []configmap.File{{Path: "config", Data: []byte(config)}}}}
		return manifest
	}
	addresses := []netip.Addr{netip.MustParseAddr("192.0.2.10"), netip.MustParseAddr("2001:db8::10")}
	before := render.Manifests{newPod("vip", "--address=192.0.2.10", "")}
	for text, namesEndpoint := range map[string]bool{
		"192.0.2.10":                   true,
		"\t192.0.2.10/24 dev eth0\r\n": true,
		"bind 192.0.2.10:6443":         true,
		"2001:DB8:0::10":               true,
		"https://[2001:db8::10]:6443":  true,
		"https://API.example.com:6443": true,
		"api.example.com.":             true,
		"192.0.2.100":                  false,
		"1192.0.2.10":                  false,
		"2001:db8::100":                false,
		"staging-api.example.com":      false,
		"staging.api.example.com":      false,
		"api.example.com.invalid":      false,
		"":                             false,
	} {
		for place, pod := range map[string]render.Manifest{"an argument": newPod("other", "x="+text+" ", ""), "a ConfigMap": newPod("other", "", text)} {
			if place == "an argument" && text != "" && text[0] == '\t' {
				continue // A manifest has escapes in place of these characters.
			}
			if got := CheckEndpointAddress(before, render.Manifests{pod}, "api.example.com", addresses); (len(got) == 0) != namesEndpoint {
				t.Errorf("with %q in %s afterward, the objections are %v", text, place, got)
			}
			if got := CheckEndpointAddress(render.Manifests{pod}, nil, "api.example.com", addresses); (len(got) > 0) != namesEndpoint {
				t.Errorf("with %q in %s of a Pod that is removed, the objections are %v", text, place, got)
			}
		}
	}
	scheduler := render.Manifests{newPod("kube-scheduler", "--master=https://192.0.2.10", "")}
	if got := CheckEndpointAddress(before, scheduler, "api.example.com", addresses); len(got) != 1 {
		t.Errorf("the objections are %v, but the control plane holds no address", got)
	}
	if got := CheckEndpointAddress(scheduler, nil, "api.example.com", addresses); len(got) > 0 {
		t.Errorf("the objections are %v, but the control plane held no address", got)
	}
}
