package agentsettings_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/cmd/perch/internal/agentsettings"
)

func TestListChanges_ShowsValuesButNoCredentials(t *testing.T) {
	type change = agentsettings.Change
	receivers := func(list string) string { return "notifications: [" + list + "]" }
	const first, second = "{urlFile: token.txt}", "{url: https://example.com/" + secret + "}"
	const urlFile = "notifications[0].urlFile"
	for name, c := range map[string]struct {
		before, after string
		// replacement becomes the content of token.txt.
		replacement string
		want        []change
	}{
		"the order has no effect":   {before: receivers(first + "," + second), after: receivers(second + "," + first)},
		"neither do the recipients": {before: receivers(first), after: receivers(first), replacement: "one-recipient.txt"},
		"a credential changes": {before: receivers(first), after: receivers(first), replacement: "other-token.txt",
			want: []change{{Field: urlFile, Old: "token.txt", New: "token.txt", HasNewContent: true, IsCredential: true}}},
		"a credential moves": {before: receivers(first), after: receivers("{urlFile: ../shared/token.txt}"),
			want: []change{{Field: urlFile, Old: "token.txt", New: "../shared/token.txt", IsCredential: true}}},
		"a receiver is inserted": {before: receivers(first), after: receivers(second + "," + first),
			want: []change{{Field: "notifications[0].url", New: "https://example.com/…"}}},
		"a receiver is removed": {before: receivers(first + "," + second), after: receivers(second),
			want: []change{{Field: urlFile, Old: "token.txt", IsCredential: true}}},
		"the path of a receiver changes": {before: receivers(second), after: receivers(strings.Replace(second, "}", "2}", 1)),
			want: []change{{Field: "notifications[0].url", Old: "https://example.com/…", New: "https://example.com/…"}}},
		"certificates change": {before: receivers("{urlFile: token.txt, caFile: ca.crt}"), after: receivers("{urlFile: token.txt, caFile: other-ca.crt}"),
			want: []change{{Field: "notifications[0].caFile", Old: "ca.crt", New: "other-ca.crt", HasNewContent: true}}},
		"a destination moves": {
			before: formatDestination("s3: " + bucket + ", retention: {count: 1000000}"),
			after:  formatDestination("s3: " + strings.Replace(bucket, "backups", "other", 1) + ", retention: {age: 30d}"),
			want: []change{
				{Field: "backup.destinations[0].retention.age", New: "30d"},
				{Field: "backup.destinations[0].retention.count", Old: "1000000"},
				{Field: "backup.destinations[0].s3.url", Old: "https://s3.example.com/backups", New: "https://s3.example.com/other"},
			}},
		"one setting replaces another": {before: "metrics: {listen: ':9435'}", after: "backup: {recipients: [" + recipient + "]}",
			want: []change{{Field: "backup.recipients[0]", New: recipient}, {Field: "metrics.listen", Old: ":9435"}}},
	} {
		t.Run(name, func(t *testing.T) {
			repository := newRepository(t)
			read := func(settings string) agentsettings.Version {
				entries, source, err := parse(t, repository, formatEntry(settings))
				if err != nil {
					t.Fatal(err)
				}
				return agentsettings.Version{Settings: agentsettings.Merge(entries), Files: source.Files}
			}
			before := read(c.before)
			if c.replacement != "" {
				repository["c/token.txt"] = repository["c/"+c.replacement]
			}
			if got := agentsettings.ListChanges(before, read(c.after)); !slices.Equal(got, c.want) {
				t.Errorf("got  %+v\nwant %+v", got, c.want)
			}
		})
	}
}
