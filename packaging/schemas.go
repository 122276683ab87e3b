package packaging

import "embed"

// Schemas holds schemas/agent.json and schemas/fleet.json, the JSON Schemas of the two configuration files. To
// regenerate them, run: go test ./cmd/perch/internal/cli/configcmd -update-schemas
//
//go:embed schemas/*.json
var Schemas embed.FS
