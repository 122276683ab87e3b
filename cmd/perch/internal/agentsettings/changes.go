package agentsettings

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"path"
	"slices"
	"strings"

	kjson "sigs.k8s.io/json"

	"github.com/perch-gitops/perch/cmd/perch/internal/credentials"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/notify"
	"github.com/perch-gitops/perch/internal/sops"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/backup"
)

// Change is a difference in one value. It contains no credential.
type Change struct {
	// Field is a path such as backup.destinations[0].s3.url. Its index is that in the later list, unless the item is removed.
	Field string `json:"field"`
	// Old is empty if the value is added, and New if it is removed. They are equal if the difference is not shown. Of a file,
	// they hold the name, and of the URL of an event receiver only the scheme and the host, because its path may be a token.
	Old string `json:"old,omitempty"`
	New string `json:"new,omitempty"`
	// HasNewContent is true if both values name a file, and the files differ in more than their recipients.
	HasNewContent bool `json:"contentChanged,omitempty"`
	// IsCredential is true if the values name an encrypted credential.
	IsCredential bool `json:"credential,omitempty"`
}

// Version holds settings that Parse has accepted, and the files that they name.
type Version struct {
	Settings
	Files map[string]render.AgentFile
}

// ListChanges returns the differences between two versions. The order of a list has no effect, and is not compared.
func ListChanges(before, after Version) []Change {
	old, next := before.listItems(), after.listItems()
	var changes []Change
	for _, setting := range []string{recipientsField, destinationsField, metricsField, notificationsField} {
		for _, pair := range pairItems(old[setting], next[setting]) {
			changes = append(changes, compareItems(pair[0], pair[1])...)
		}
	}
	return changes
}

const (
	recipientsField    = "backup.recipients"
	destinationsField  = "backup.destinations"
	metricsField       = "metrics"
	notificationsField = "notifications"
)

// item is a recipient, a destination, a receiver or the section metrics.
type item struct {
	field string
	// id identifies the item in another version.
	id string
	// values is keyed by the path below field, which starts with a dot unless it is empty.
	values map[string]value
}

type value struct {
	text string
	// shown is the part of text that may be printed.
	shown string
	// digest identifies the content of the file that text names.
	digest       string
	isCredential bool
}

// listItems returns the items by their setting.
func (v Version) listItems() map[string][]item {
	files := map[string]File{}
	for _, file := range v.ListFiles() {
		files[file.Field] = file
	}
	items := map[string][]item{}
	add := func(setting, field, id string, content any) item {
		added := item{field: field, id: id, values: flatten(content)}
		for key := range added.values {
			if file, isFile := files[field+key]; isFile {
				added.values[key] = v.describeFile(file)
			}
		}
		items[setting] = append(items[setting], added)
		return added
	}
	for i, recipient := range v.Backup.Recipients {
		recipient = strings.TrimSpace(recipient)
		add(recipientsField, fmt.Sprintf("%s[%d]", recipientsField, i), recipient, recipient)
	}
	for i, destination := range v.Backup.Destinations {
		added := add(destinationsField, fmt.Sprintf("%s[%d]", destinationsField, i), destination.String(), destination)
		if age := destination.Retention.Age; age.Duration != 0 {
			added.values[".retention.age"] = value{text: age.String(), shown: formatAge(age)}
		}
	}
	if v.Metrics != nil {
		add(metricsField, metricsField, "", v.Metrics)
	}
	for i, target := range v.Notifications {
		hideDefaultsAndTokens(add(notificationsField, fmt.Sprintf("%s[%d]", notificationsField, i), target.TargetID(), target), target)
	}
	return items
}

func hideDefaultsAndTokens(added item, target notify.Config) {
	if target.Timeout.Duration == 0 {
		delete(added.values, ".timeout")
	}
	if u, err := url.Parse(target.URL); err == nil && target.URL != "" && !target.IsCommitStatus() {
		added.values[".url"] = value{text: target.URL, shown: u.Scheme + "://" + u.Host + "/…"}
	}
}

// formatAge returns a whole number of days as it is usually written.
func formatAge(age backup.Duration) string {
	if days := age.Hours() / 24; days == float64(int(days)) {
		return fmt.Sprintf("%dd", int(days))
	}
	return age.String()
}

func (v Version) describeFile(file File) value {
	name := path.Clean(*file.Name)
	content := v.Files[name].Content
	digest, err := sops.Digest(name, content)
	if err != nil { // Parse accepts only certificates in plaintext.
		digest = fmt.Sprintf("%x", sha256.Sum256([]byte(credentials.NormalizeText(content))))
	}
	return value{text: name, shown: name, digest: digest, isCredential: file.IsCredential}
}

// flatten returns the values of a setting by their paths. It uses the JSON form, so that a new field cannot be forgotten.
func flatten(setting any) map[string]value {
	values := map[string]value{}
	var visit func(key string, node any)
	visit = func(key string, node any) {
		if mapping, isMapping := node.(map[string]any); isMapping {
			for name, child := range mapping {
				visit(key+"."+name, child)
			}
			return
		}
		text := fmt.Sprint(node)
		values[key] = value{text: text, shown: text}
	}
	var root any
	if data, err := json.Marshal(setting); err == nil && kjson.UnmarshalCaseSensitivePreserveInts(data, &root) == nil {
		visit("", root)
	}
	return values
}

// pairItems pairs the items that have the same ID, and then the others in their order. An item without a partner is paired with
// the zero value.
func pairItems(before, after []item) (pairs [][2]item) {
	unpaired := slices.DeleteFunc(slices.Clone(before), func(old item) bool { return slices.ContainsFunc(after, old.hasSameID) })
	for _, next := range after {
		var old item
		if i := slices.IndexFunc(before, next.hasSameID); i >= 0 {
			old = before[i]
		} else if len(unpaired) > 0 {
			old = unpaired[0]
			unpaired = unpaired[1:]
		}
		pairs = append(pairs, [2]item{old, next})
	}
	for _, old := range unpaired {
		pairs = append(pairs, [2]item{old, {field: old.field}})
	}
	return pairs
}

func (i item) hasSameID(other item) bool { return i.id == other.id }

func compareItems(before, after item) (changes []Change) {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(before.values)), maps.Keys(after.values))
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		old, next := before.values[key], after.values[key]
		if old == next {
			continue
		}
		changes = append(changes, Change{
			Field:         after.field + key,
			Old:           old.shown,
			New:           next.shown,
			HasNewContent: old.digest != "" && next.digest != "" && old.digest != next.digest,
			IsCredential:  old.isCredential || next.isCredential,
		})
	}
	return changes
}
