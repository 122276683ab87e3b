package encryption

import (
	"strings"
	"testing"
	"time"
)

func TestKeyList_Plan(t *testing.T) {
	const (
		march = "key-20260301-120000"
		april = "key-20260401-120000"
		today = "key-20260501-100000"
	)
	now := time.Date(2026, 5, 1, 12, 0, 0, 0, time.FixedZone("", 2*60*60))
	enable, rotate := Request{Now: now}, Request{Rotate: true, Now: now}
	for name, c := range map[string]struct {
		keys    string
		request Request
		// editedAt is the time of the last edit. The zero value precedes every key.
		editedAt time.Time
		// want lists the keys after the first step, and then an exclamation mark for each barrier and a dot for each other step.
		want, refusal string
	}{
		"enabling adds a key after identity":        {keys: "identity", request: enable, want: "identity " + today + " .!"},
		"it then uses the newest key":               {keys: "identity key1 " + march, request: enable, want: march + " identity key1 !"},
		"it uses a key with another name":           {keys: "identity key1 key2", request: enable, want: "key1 identity key2 !"},
		"it ends once a key comes first":            {keys: march + " identity", request: enable, want: march + " identity "},
		"a rotation adds a key":                     {keys: march + " identity", request: rotate, want: march + " " + today + " identity .!"},
		"it then uses that key, and keeps all":      {keys: march + " " + april + " identity", request: rotate, want: april + " " + march + " identity !"},
		"it never returns to an older key":          {keys: april + " " + march, request: rotate, want: april + " " + today + " " + march + " .!"},
		"nor to one that a later edit has replaced": {keys: "key1 " + march, request: rotate, editedAt: now, want: "key1 " + today + " " + march + " .!"},
		"it uses the key that the last edit added":  {keys: "key1 " + today, request: rotate, editedAt: now.Add(time.Second), want: today + " key1 !"},
		"other names count as older":                {keys: "key1 key2", request: rotate, want: "key1 " + today + " key2 .!"},
		"a clock that is behind reuses no name":     {keys: "key-20270101-000000", request: rotate, want: "key-20270101-000000 key-20270101-000001 .!"},
		"nor does the same second":                  {keys: today, request: rotate, want: today + " key-20260501-100001 .!"},
		"a rotation needs encryption":               {keys: "identity " + march, request: rotate, refusal: "perch encryption enable"},
		"an old key is retired":                     {keys: april + " " + march + " identity", request: Request{Retire: march}, want: april + " identity !"},
		"so is identity":                            {keys: april + " identity", request: Request{Retire: "identity"}, want: april + " !"},
		"the key that encrypts is not":              {keys: april + " " + march, request: Request{Retire: april}, refusal: "still write with it"},
		"nor is an unknown key":                     {keys: april, request: Request{Retire: "key1"}, refusal: "the keys are " + april},
		"nor is an ambiguous one":                   {keys: april + " key1 key1", request: Request{Retire: "key1"}, refusal: "several keys"},
	} {
		t.Run(name, func(t *testing.T) {
			var keys keyList
			for name := range strings.FieldsSeq(c.keys) {
				keys = append(keys, key{provider: "aesgcm", name: name, secret: name})
				if name == identityKey.name {
					keys[len(keys)-1] = identityKey
				}
			}
			next, steps, err := keys.plan(c.request, c.editedAt)
			if err != nil || c.refusal != "" {
				if err == nil || c.refusal == "" || !strings.Contains(err.Error(), c.refusal) {
					t.Errorf("the error is %v, want %q", err, c.refusal)
				}
				return
			}
			got := strings.Join(next.listNames(), " ") + " "
			for _, step := range steps {
				got += map[bool]string{true: "!", false: "."}[step.Barrier]
			}
			if got != c.want {
				t.Errorf("the plan is %q, want %q", got, c.want)
			}
		})
	}
}

func TestParseConfiguration_RefusesWhatItCannotEdit(t *testing.T) {
	const keyA, keyB = "{aescbc: {keys: [{name: a, secret: x}]}}", "{aescbc: {keys: [{name: b, secret: y}]}}"
	for rules, want := range map[string]string{
		"{resources: [secrets], providers: [" + keyA + ", {kms: {name: k}}]}":                                     "resources[0].providers[1] is a KMS plugin",
		"{resources: [secrets], providers: [" + keyA + "]}, {resources: [configmaps], providers: [" + keyB + "]}": "resources[1] has other keys than resources[0]",
		"{resources: [secrets], providers: [" + keyA + ", {newer: {}}]}":                                          "resources[0].providers[1] has no key",
		"{resources: [secrets, --server=https://example.com], providers: [" + keyA + "]}":                         "resources[0].resources[1] is not the name of a resource",
		"{resources: [secrets], providers: [{identity: {}}]}":                                                     "has no key for any resource",
	} {
		if _, err := parseConfiguration("e.yaml", []byte("resources: ["+rules+"]")); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: the error is %v, want %q", rules, err, want)
		}
	}
}
