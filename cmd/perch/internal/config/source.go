package config

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/robfig/cron/v3"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/gitsrc/access"
	"github.com/perch-gitops/perch/gitsrc/remote"
	"github.com/perch-gitops/perch/gitsrc/signature"
	"github.com/perch-gitops/perch/sync/clusterdir"
)

// Source specifies the Git repository to follow and how to verify its commits.
type Source struct {
	// URL is an HTTPS, HTTP or SSH URL, or the local path of a repository or a bundle.
	URL string `json:"url"`
	// Path is the directory of the fleet file in the repository. It defaults to the root.
	Path string `json:"path,omitempty"`
	// Auth specifies the files that contain the credentials.
	Auth    access.Config   `json:"auth,omitempty"`
	Mirrors []gitsrc.Mirror `json:"mirrors,omitempty"`

	// Ref is the branch to follow. Ref, Tag, Semver and Commit are mutually exclusive. If none is set, Ref is "main".
	Ref string `json:"ref,omitempty"`
	// Tag is the tag to follow.
	Tag string `json:"tag,omitempty"`
	// Semver is a version range. The highest matching tag is followed.
	Semver string `json:"semver,omitempty"`
	// Commit is the full hash of a commit to pin.
	Commit string `json:"commit,omitempty"`

	// Verify specifies the trusted signers.
	Verify signature.Config `json:"verify,omitempty"`
	// InsecureHTTP lets the node follow unsigned commits over plain HTTP.
	InsecureHTTP bool `json:"insecureHTTP,omitempty"`
	// History is the policy for a commit that does not descend from the previous one: ff-only, warn or allow.
	History gitsrc.History `json:"history,omitempty"`
	// MinimumCommit is a commit that must be in the history of every accepted commit.
	MinimumCommit string `json:"minimumCommit,omitempty"`
	Alarms        Alarms `json:"alarms,omitempty"`

	// Schedule is the poll schedule in robfig/cron syntax, such as "@every 30s" or "*/5 * * * *".
	Schedule string `json:"schedule,omitempty"`
	// Jitter is the maximum random delay of a poll. It defaults to a tenth of the poll interval, capped at 1m.
	Jitter *metav1.Duration `json:"jitter,omitempty"`
	// Timeout limits each network operation. It defaults to 2m.
	Timeout metav1.Duration `json:"timeout,omitempty"`
	Limits  gitsrc.Limits   `json:"limits,omitempty"`
}

// Alarms configures when the source is reported as stale.
type Alarms struct {
	// Unverified is the maximum time without an acceptable commit. It defaults to 24h, and 0s disables the alarm.
	Unverified *metav1.Duration `json:"unverified,omitempty"`
	// Age is the maximum age of the newest commit. The alarm is disabled by default.
	Age metav1.Duration `json:"age,omitempty"`
}

const (
	// The default jitter is the poll interval divided by jitterDivisor, capped at maxDefaultJitter.
	jitterDivisor    = 10
	maxDefaultJitter = time.Minute

	maxJitter  = time.Hour
	maxTimeout = 15 * time.Minute
)

func (s *Source) setDefaults() {
	hasTarget := cmp.Or(s.Ref, s.Tag, s.Semver, s.Commit) != ""
	if !hasTarget {
		s.Ref = "main"
	}
	if cleaned, err := clusterdir.Clean(s.Path); err == nil {
		s.Path = cleaned
	}
	setDefault(&s.History, gitsrc.FastForwardOnly)
	setDefault(&s.Schedule, "@every 30s")
	setDefault(&s.Timeout.Duration, 2*time.Minute)
	setDefault(&s.Alarms.Unverified, &metav1.Duration{Duration: 24 * time.Hour})
	if schedule, err := s.parseSchedule(); err == nil && s.Jitter == nil {
		first := schedule.Next(time.Now())
		interval := schedule.Next(first).Sub(first)
		s.Jitter = &metav1.Duration{Duration: min(interval/jitterDivisor, maxDefaultJitter)}
	}
}

// GitConfig converts the source to a gitsrc.Config that uses cacheDir as its cache. It reads the state
// directory if a URL uses plain HTTP.
func (c AgentConfiguration) GitConfig(cacheDir string) gitsrc.Config {
	s := c.Source
	g := gitsrc.Config{
		URL:           s.URL,
		Auth:          s.Auth,
		Ref:           s.Ref,
		Tag:           s.Tag,
		Semver:        s.Semver,
		Commit:        s.Commit,
		Dir:           cacheDir,
		Timeout:       s.Timeout.Duration,
		History:       s.History,
		MinimumCommit: s.MinimumCommit,
		Limits:        s.Limits,
		Mirrors:       s.Mirrors,
	}
	if s.Verify.Mode == signature.ModeRequired {
		g.Verify = signature.New(s.Verify)
	}
	g.AllowedPlainHTTP = c.listAllowedPlainHTTP(g)
	return g
}

func (s Source) validate(report problemReporter) {
	validateRemote("source", s.URL, s.Auth, report)
	for i, m := range s.Mirrors {
		validateRemote(fmt.Sprintf("source.mirrors[%d]", i), m.URL, m.Auth, report)
	}
	if _, err := clusterdir.Clean(checkWhitespace("source.path", s.Path, report)); err != nil {
		report("source.path", "%v", err)
	}
	s.validateTarget(report)
	report.addAll("source.verify.", s.Verify.Validate())
	if err := s.History.Validate(); err != nil {
		report("source.history", "%v", err)
	}
	if err := gitsrc.ValidateCommit(s.MinimumCommit); s.MinimumCommit != "" && err != nil {
		report("source.minimumCommit", "%v", err)
	}
	s.validateTiming(report)
	limits := map[string]int64{
		"fetchBytes":  s.Limits.FetchBytes,
		"objects":     s.Limits.Objects,
		"objectBytes": s.Limits.ObjectBytes,
		"fileBytes":   s.Limits.FileBytes,
		"files":       s.Limits.Files,
		"totalBytes":  s.Limits.TotalBytes,
	}
	for field, limit := range limits {
		if limit < 0 {
			report("source.limits."+field, "must not be negative, got %d", limit)
		}
	}
}

// malformedSchemePattern matches HTTP URLs that lack a slash after the scheme and would be mistaken for local paths.
var malformedSchemePattern = regexp.MustCompile(`^(https?:)/?([^/])`)

func validateRemote(field, url string, auth access.Config, report problemReporter) {
	url = checkWhitespace(field+".url", url, report)
	if malformedSchemePattern.MatchString(url) {
		report(field+".url", `scheme must be followed by "://"`)
		url = malformedSchemePattern.ReplaceAllString(url, "$1//$2")
	}
	address, err := remote.Parse(url)
	switch {
	case url == "":
		report(field+".url", "is required: set it to the Git repository to follow")
	case err != nil:
		report(field+".url", "%v", err)
		if strings.Contains(url, "@") {
			// The URL may contain the username, so the credentials cannot be validated without it.
			return
		}
	case auth.Username == "" && address.Scheme != "ssh":
		auth.Username = address.User
	}
	report.addAll(field+".auth.", auth.Validate(address.Scheme, address.Host))
}

// checkWhitespace reports leading or trailing whitespace. It returns the trimmed value so that validation can continue.
func checkWhitespace(field, value string, report problemReporter) string {
	trimmed := strings.TrimSpace(value)
	if trimmed != value {
		// The message omits the value, which may contain a password.
		report(field, "must not have leading or trailing whitespace")
	}
	return trimmed
}

func (s Source) validateTarget(report problemReporter) {
	var target gitsrc.Config
	selectors := []struct {
		field, value string
		destination  *string
	}{
		{"ref", s.Ref, &target.Ref},
		{"tag", s.Tag, &target.Tag},
		{"semver", s.Semver, &target.Semver},
		{"commit", s.Commit, &target.Commit},
	}
	count := 0
	for _, selector := range selectors {
		if selector.value == "" {
			continue
		}
		count++
		target = gitsrc.Config{}
		*selector.destination = checkWhitespace("source."+selector.field, selector.value, report)
		if err := target.ValidateTarget(); err != nil {
			report("source."+selector.field, "%v", err)
		}
	}
	if count > 1 {
		report("source", "only one of ref, tag, semver and commit may be set")
	}
}

func (s Source) validateTiming(report problemReporter) {
	if _, err := s.parseSchedule(); err != nil {
		report("source.schedule", "%v", err)
	}
	durations := map[string]time.Duration{
		"source.timeout":           s.Timeout.Duration,
		"source.alarms.unverified": s.Alarms.Unverified.Duration,
		"source.alarms.age":        s.Alarms.Age.Duration,
	}
	if s.Jitter != nil {
		durations["source.jitter"] = s.Jitter.Duration
	}
	for field, duration := range durations {
		if duration < 0 {
			report(field, "must not be negative, got %s", duration)
		}
	}
	if s.Jitter != nil && s.Jitter.Duration > maxJitter {
		report("source.jitter", "must be at most %s, got %s: jitter also delays the first poll after the agent starts", maxJitter, s.Jitter.Duration)
	}
	if s.Timeout.Duration > maxTimeout {
		report("source.timeout", "must be at most %s, got %s: an unresponsive server blocks drift repair until the timeout expires", maxTimeout, s.Timeout.Duration)
	}
}

// Schedule returns the poll schedule. It rejects a schedule that never fires, such as February 30, and converts the
// parser's panic on the time zone "0" to an error.
func (c AgentConfiguration) Schedule() (cron.Schedule, error) { return c.Source.parseSchedule() }

func (s Source) parseSchedule() (cron.Schedule, error) {
	return parseSchedule(s.Schedule, `use a value such as "@every 30s" or "*/5 * * * *"`)
}

// parseSchedule parses a cron expression. Its error ends with the hint.
func parseSchedule(text, hint string) (schedule cron.Schedule, err error) {
	defer func() {
		if recover() != nil {
			err = fmt.Errorf("invalid schedule %q; %s", text, hint)
		}
	}()
	schedule, err = cron.ParseStandard(text)
	if err != nil {
		return nil, fmt.Errorf("invalid schedule %q: %w; %s", text, err, hint)
	}
	if schedule.Next(time.Now()).IsZero() {
		return nil, fmt.Errorf("schedule %q never fires", text)
	}
	return schedule, nil
}
