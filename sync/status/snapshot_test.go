package status_test

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

var failureTime = time.Date(2026, time.March, 1, 12, 0, 0, 0, time.UTC)

// newFullSnapshot sets every encoded string and time, so that the tests also cover fields that are added later.
func newFullSnapshot(text func(field string) string) *status.Snapshot {
	var fill func(value reflect.Value, field string)
	fill = func(value reflect.Value, field string) {
		switch kind := value.Kind(); {
		case value.Type() == reflect.TypeFor[time.Time]():
			value.Set(reflect.ValueOf(failureTime))
		case kind == reflect.String:
			value.SetString(text(field))
		case kind == reflect.Pointer:
			value.Set(reflect.New(value.Type().Elem()))
			fill(value.Elem(), field)
		case kind == reflect.Slice:
			value.Set(reflect.MakeSlice(value.Type(), 1, 1))
			fill(value.Index(0), field)
		case kind == reflect.Map:
			key := reflect.New(value.Type().Key()).Elem()
			item := reflect.New(value.Type().Elem()).Elem()
			fill(key, field)
			fill(item, field)
			value.Set(reflect.MakeMap(value.Type()))
			value.SetMapIndex(key, item)
		case kind == reflect.Struct:
			for f, member := range value.Fields() {
				if f.IsExported() && f.Tag.Get("json") != "-" {
					fill(member, f.Name)
				}
			}
		}
	}
	snapshot := &status.Snapshot{}
	fill(reflect.ValueOf(snapshot).Elem(), "")
	return snapshot
}

func TestSnapshot_OmitsOutputAfterADay(t *testing.T) {
	for name, edit := range map[string]func(*status.Node){
		"a Pod is failing":     func(n *status.Node) { n.InProgress = nil },
		"the node is degraded": func(n *status.Node) { n.FailingPods = nil },
	} {
		for age, isKept := range map[time.Duration]bool{23 * time.Hour: true, 25 * time.Hour: false, -25 * time.Hour: false} {
			snapshot := newFullSnapshot(func(field string) string { return "the " + field })
			edit(&snapshot.Status)
			snapshot.Time = failureTime.Add(age)
			data := string(snapshot.Encode())
			if strings.Contains(data, `Output"`) != isKept || strings.Contains(data, "only on the node") == isKept {
				t.Errorf("%s, after %s: want output to be kept = %t:\n%s", name, age, isKept, data)
			}
		}
	}
}

func TestSnapshot_MasksCredentialsInEveryField(t *testing.T) {
	const text = `get "https://SECRET:it's-SECRET@git.example.com/a?b=1&token=SECRET": proxy http://SECRET@proxy.example.com: refused`
	data := string(newFullSnapshot(func(string) string { return text }).Encode())
	if strings.Contains(data, "SECRET") || !strings.Contains(data, "@proxy.example.com: refused") {
		t.Errorf("want the text without its credentials:\n%s", data)
	}
}

func TestDecodeSnapshot_RemovesEscapesFromEveryField(t *testing.T) {
	forged := newFullSnapshot(func(string) string { return "a\"\\\x1b\a\r\u009b\u202e\n\tb" })
	got, err := status.DecodeSnapshot(forged.Encode(), failureTime)
	want := newFullSnapshot(func(string) string { return "a\"\\\n\tb" })
	want.Status.State = state.State{InProgress: want.Status.InProgress}.Phase()
	if err != nil || string(got.Encode()) != string(want.Encode()) {
		t.Errorf("got %v and\n%s\nwant\n%s", err, got.Encode(), want.Encode())
	}
}

func TestDecodeSnapshot_LimitsTables(t *testing.T) {
	wide := status.Snapshot{Status: status.Node{Name: strings.Repeat("a", 20_000)}}
	if got, err := status.DecodeSnapshot(wide.Encode(), failureTime); err != nil || len(got.Status.Name) > 10_000 {
		t.Errorf("got %v and a name of %d bytes", err, len(got.Status.Name))
	}
	long := `{"history": {"revisions": [` + strings.Repeat("{},", 30_000) + `{}]}}`
	if _, err := status.DecodeSnapshot([]byte(long), failureTime); err == nil {
		t.Error("a history of 30,000 rows was accepted")
	}
}

func TestDecodeSnapshot_NeverCallsAnOldFileHealthy(t *testing.T) {
	snapshot := newFullSnapshot(func(string) string { return string(status.Healthy) })
	snapshot.Status.AgentRunning = true
	for age, isFresh := range map[time.Duration]bool{-time.Second: true, 70 * time.Second: true, 3 * time.Minute: false, -time.Hour: false} {
		got, err := status.DecodeSnapshot(snapshot.Encode(), failureTime.Add(age))
		claims := [...]bool{got.Status.Health == status.Healthy, got.Status.AgentRunning, got.Status.Live != nil}
		if err != nil || claims != [...]bool{isFresh, isFresh, isFresh} {
			t.Errorf("after %s: healthy, running and live = %v, %v", age, claims, err)
		}
	}
}
