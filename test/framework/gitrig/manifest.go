package gitrig

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

func manifestPath(i int) string {
	return fmt.Sprintf("apps/team-%02d/service-%03d.yaml", i/filesAFolder, i)
}

// manifest is a Deployment and its ConfigMap. A new version has another image and another setting, as most commits to a
// repository of manifests do.
func manifest(i, version int) string {
	random := rand.New(rand.NewPCG(2, uint64(i)))
	var text strings.Builder
	fmt.Fprintf(&text, `apiVersion: apps/v1
kind: Deployment
metadata: {name: service-%03[1]d, labels: {app: service-%03[1]d, team: team-%02[2]d}}
spec:
  replicas: %[3]d
  selector: {matchLabels: {app: service-%03[1]d}}
  template:
    metadata: {labels: {app: service-%03[1]d}}
    spec:
      containers:
      - name: main
        image: registry.example.com/team-%02[2]d/service-%03[1]d:v1.%[4]d.%[5]d
        ports: [{containerPort: %[6]d}]
        resources: {requests: {cpu: %[7]dm, memory: %[8]dMi}}
        envFrom: [{configMapRef: {name: service-%03[1]d}}]
        readinessProbe: {httpGet: {path: /ready, port: %[6]d}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: service-%03[1]d}
data:
`, i, i/filesAFolder, 1+i%3, random.IntN(20), version, 8000+i, 10*(1+random.IntN(40)), 64*(1+random.IntN(8)))
	settings := 4 + random.IntN(38)
	changes := version % settings
	for setting := range settings {
		value := random.Uint64()
		if setting == changes {
			value += uint64(version)
		}
		fmt.Fprintf(&text, "  SETTING_%02d_%s: \"https://%08x.internal.example.com/%x\"\n",
			setting, []string{"URL", "TOKEN_ISSUER", "UPSTREAM", "LIMITS"}[random.IntN(4)], random.Uint32(), value)
	}
	return text.String()
}
