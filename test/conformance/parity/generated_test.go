package parity

import (
	"fmt"
	"strings"
)

const plain = "apiVersion: v1\nkind: Pod\nmetadata: {name: POD_NAME, namespace: kube-system}\nspec:\n  containers: [{name: c, image: i}]\n"

// generated are the samples that are too large to be kept in a file.
func generated() []sample {
	const limit = 10 << 20 // pkg/kubelet/config/common.go, maxConfigLength
	filled := func(size int) string { return plain + strings.Repeat("#", size-len(plain)-64) + "\n" }
	annotated := func(size int) string {
		return strings.Replace(plain, "namespace:", "annotations: {a: "+strings.Repeat("x", size)+"}, namespace:", 1)
	}
	accepted := func(title, data string) sample {
		return sample{title: title, data: []byte(data), kubelet: true, podcheck: true}
	}
	refused := func(title, data string) sample { return sample{title: title, data: []byte(data)} }
	stricter := func(title, data, because string) sample {
		return sample{title: title, data: []byte(data), kubelet: true, because: because}
	}
	var arguments strings.Builder
	for i := range 20_000 {
		fmt.Fprintf(&arguments, "--argument-%d=%s,", i, strings.Repeat("v", 20))
	}
	return []sample{
		accepted("a megabyte of comments", filled(1<<20)),
		accepted("twenty thousand arguments", strings.Replace(plain, "image: i", "image: i, args: ["+arguments.String()+"]", 1)),
		accepted("annotations of 255 KiB", annotated(255<<10)),
		stricter("annotations that leave no room for perch's", annotated(256<<10-100), "perch's two annotations would be too many"),
		refused("annotations of 256 KiB", annotated(256<<10)),
		refused("a file beyond 10 MiB", filled(limit+1024)),
		refused("nesting of twenty thousand levels", plain+"x: "+strings.Repeat("[", 20_000)+strings.Repeat("]", 20_000)+"\n"),
		refused("10 MiB of nothing", strings.Repeat("\x00", limit-1)),
	}
}
