package window

import (
	"fmt"
	"slices"
	"strings"
	"time"
	_ "time/tzdata" // for machines without a time zone database; theirs comes first

	"github.com/robfig/cron/v3"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/internal/strictyaml"
)

// parse reads what is written, and says everything that is wrong with it.
func (w Window) parse() (o opening, problems strictyaml.Problems) {
	var err error
	o.times, err = parseSchedule(w.Schedule)
	problems.Note("schedule", err)
	o.duration, err = parseDuration(w.Duration)
	problems.Note("duration", err)
	o.zone, err = parseZone(w.TimeZone)
	problems.Note("timeZone", err)
	return o, problems
}

const likeSchedule = `write five fields, such as "0 2 * * 6" for Saturdays at 02:00, or @daily`

func parseSchedule(text string) (times, error) {
	text = strings.TrimSpace(text)
	switch {
	case text == "":
		return times{}, fmt.Errorf("is missing; %s", likeSchedule)
	case strings.HasPrefix(text, "TZ=") || strings.HasPrefix(text, "CRON_TZ="): // which makes the parser panic where no blank follows
		return times{}, fmt.Errorf("%s names a time zone; that belongs into timeZone", short(text))
	case strings.HasPrefix(text, "@every"):
		return times{}, fmt.Errorf("%s has no time of day: it would count from whenever an agent starts; %s", short(text), likeSchedule)
	}
	parsed, err := cron.ParseStandard(text)
	spec, ok := parsed.(*cron.SpecSchedule)
	if err != nil {
		return times{}, fmt.Errorf("%s is no schedule: %s; %s", short(text), sanitize.Middle(err.Error(), 200), likeSchedule)
	} else if !ok {
		return times{}, fmt.Errorf("%s is no schedule; %s", short(text), likeSchedule)
	}
	t := newTimes(spec)
	// The year has a 29 February, and each day of the week in every month.
	if _, ok := t.first(leapYear, leapYear.AddDate(1, 0, 0)); !ok {
		return times{}, fmt.Errorf("%s is a time that never comes", short(text))
	}
	return t, nil
}

var leapYear = time.Date(2000, time.January, 1, 0, 0, 0, 0, time.UTC)

func parseDuration(text string) (time.Duration, error) {
	const like = "write one like 4h or 90m"
	if text == "" {
		return 0, fmt.Errorf("is missing; %s", like)
	}
	d, err := time.ParseDuration(text)
	switch {
	case err != nil:
		return 0, fmt.Errorf("%s is no duration; %s", short(text), like)
	case d < MinDuration:
		return 0, fmt.Errorf("%s is too short: must be 1m or more", short(text))
	case d > MaxDuration:
		return 0, fmt.Errorf("%s is too long: must be 168h, which is a week, or less", short(text))
	}
	return d, nil
}

// ownZones are what a machine's database may have under names that are no places: they differ between machines, or count leap
// seconds.
var ownZones = []string{"Local", "localtime", "posixrules"}

func parseZone(name string) (*time.Location, error) {
	const like = "write a name of the IANA database, such as Europe/Berlin"
	if slices.Contains(ownZones, name) || strings.HasPrefix(name, "posix/") || strings.HasPrefix(name, "right/") {
		return nil, fmt.Errorf("%s is not the same on all machines; %s", short(name), like)
	}
	zone, err := time.LoadLocation(name) // it refuses what leaves the database's folder
	if err != nil {
		return nil, fmt.Errorf("%s is no time zone; %s", short(name), like)
	}
	return zone, nil
}

// short quotes what somebody has written, which may be as long as a file.
func short(text string) string { return fmt.Sprintf("%q", sanitize.Middle(text, 100)) }
