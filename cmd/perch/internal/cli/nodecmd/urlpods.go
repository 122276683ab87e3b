package nodecmd

import "strings"

// staticPodURL shows the Pods that the kubelet has from a URL, which are not perch's.
func (v view) staticPodURL() {
	if v.Now == nil || v.Now.StaticPodURL == nil {
		return
	}
	from := v.Now.StaticPodURL
	text := "no Pods"
	if len(from.Pods) > 0 {
		text = strings.Join(from.Pods, ", ")
	}
	v.Row("From a URL", text+" (the kubelet's staticPodURL "+from.Address+")")
	if !from.Healthy {
		v.Painted("", from.Why, v.paint.Red)
	}
}
