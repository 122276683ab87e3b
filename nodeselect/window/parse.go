package window

import (
	"fmt"
	"slices"
	"strings"
	"time"
	_ "time/tzdata" // This is a fallback for machines without a time zone database.

	"github.com/robfig/cron/v3"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/internal/strictyaml"
)

// parse parses the window and returns all of its problems.
func (w Window) parse() (parsed parsedWindow, problems strictyaml.Problems) {
	var err error
	parsed.schedule, err = parseSchedule(w.Schedule)
	problems.AddError("schedule", err)
	parsed.duration, err = parseDuration(w.Duration)
	problems.AddError("duration", err)
	parsed.zone, err = parseZone(w.TimeZone)
	problems.AddError("timeZone", err)
	return parsed, problems
}

const scheduleHint = `use five cron fields, such as "0 2 * * 6" for Saturdays at 02:00, or @daily`

func parseSchedule(text string) (schedule, error) {
	text = strings.TrimSpace(text)
	switch {
	case text == "":
		return schedule{}, fmt.Errorf("is required; %s", scheduleHint)
	// The cron parser panics on these prefixes if no space follows.
	case strings.HasPrefix(text, "TZ=") || strings.HasPrefix(text, "CRON_TZ="):
		return schedule{}, fmt.Errorf("%s must not include a time zone; set timeZone instead", quoteTruncated(text))
	case strings.HasPrefix(text, "@every"):
		return schedule{}, fmt.Errorf("%s is not supported because the interval would depend on when the agent starts; %s", quoteTruncated(text), scheduleHint)
	}
	parsed, err := cron.ParseStandard(text)
	spec, ok := parsed.(*cron.SpecSchedule)
	if err != nil {
		return schedule{}, fmt.Errorf("invalid schedule %s: %s; %s", quoteTruncated(text), sanitize.TruncateMiddle(err.Error(), 200), scheduleHint)
	} else if !ok {
		return schedule{}, fmt.Errorf("invalid schedule %s; %s", quoteTruncated(text), scheduleHint)
	}
	t := newSchedule(spec)
	// A leap year contains February 29, and every weekday occurs in every month.
	if _, ok := t.firstMatch(leapYear, leapYear.AddDate(1, 0, 0)); !ok {
		return schedule{}, fmt.Errorf("%s never matches any date", quoteTruncated(text))
	}
	return t, nil
}

var leapYear = time.Date(2000, time.January, 1, 0, 0, 0, 0, time.UTC)

func parseDuration(text string) (time.Duration, error) {
	const hint = "use a value such as 4h or 90m"
	if text == "" {
		return 0, fmt.Errorf("is required; %s", hint)
	}
	d, err := time.ParseDuration(text)
	switch {
	case err != nil:
		return 0, fmt.Errorf("invalid duration %s; %s", quoteTruncated(text), hint)
	case d < MinDuration:
		return 0, fmt.Errorf("%s is too short: must be at least 1m", quoteTruncated(text))
	case d > MaxDuration:
		return 0, fmt.Errorf("%s is too long: must be at most 168h (one week)", quoteTruncated(text))
	}
	return d, nil
}

// machineSpecificZones lists time zone database entries that differ between machines. parseZone also rejects the posix/
// and right/ trees, which are not portable or count leap seconds.
var machineSpecificZones = []string{"Local", "localtime", "posixrules"}

func parseZone(name string) (*time.Location, error) {
	const hint = "use an IANA time zone name, such as Europe/Berlin"
	isVariant := strings.HasPrefix(name, "posix/") || strings.HasPrefix(name, "right/")
	if slices.Contains(machineSpecificZones, name) || isVariant {
		return nil, fmt.Errorf("time zone %s is machine-specific; %s", quoteTruncated(name), hint)
	}
	// LoadLocation rejects names that escape the database directory.
	zone, err := time.LoadLocation(name)
	if err != nil {
		return nil, fmt.Errorf("unknown time zone %s; %s", quoteTruncated(name), hint)
	}
	return zone, nil
}

// quoteTruncated quotes user input for an error message. It truncates the input, which can be as long as the file.
func quoteTruncated(text string) string { return fmt.Sprintf("%q", sanitize.TruncateMiddle(text, 100)) }
