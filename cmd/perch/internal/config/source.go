package config

import (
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
)

// Source says which repository to follow, and whose signatures count.
type Source struct {
	URL     string          `json:"url"`            // https, http, ssh or a local path
	Auth    access.Config   `json:"auth,omitempty"` // files with credentials
	Mirrors []gitsrc.Mirror `json:"mirrors,omitempty"`

	// One of these; the branch main.
	Ref    string `json:"ref,omitempty"`    // a branch
	Tag    string `json:"tag,omitempty"`    // a tag
	Semver string `json:"semver,omitempty"` // a range, of which the highest tag counts
	Commit string `json:"commit,omitempty"` // a full hash

	Verify        signature.Config `json:"verify,omitempty"`        // who may sign
	History       gitsrc.History   `json:"history,omitempty"`       // ff-only, warn or allow: what happens to a commit that does not descend from the last one
	MinimumCommit string           `json:"minimumCommit,omitempty"` // must be in the history of every commit
	Alarms        Alarms           `json:"alarms,omitempty"`

	Schedule string           `json:"schedule,omitempty"` // robfig/cron: "@every 30s", "*/5 * * * *"
	Jitter   *metav1.Duration `json:"jitter,omitempty"`   // random delay of each poll; a tenth of the interval, at most 1m
	Timeout  metav1.Duration  `json:"timeout,omitempty"`  // of each network step; 2m
	Limits   gitsrc.Limits    `json:"limits,omitempty"`
}

// Alarms say for how long Git may have no news.
type Alarms struct {
	Unverified *metav1.Duration `json:"unverified,omitempty"` // without an acceptable commit; 24h, 0s is never
	Age        metav1.Duration  `json:"age,omitempty"`        // of the newest commit; never
}

const (
	jitterPart     = 10
	jitterAtMost   = time.Minute // unless it is set
	longestJitter  = time.Hour
	longestTimeout = 15 * time.Minute
)

func (s *Source) setDefaults() {
	if s.Ref == "" && s.Tag == "" && s.Semver == "" && s.Commit == "" {
		s.Ref = "main"
	}
	setDefault(&s.History, gitsrc.FastForwardOnly)
	setDefault(&s.Schedule, "@every 30s")
	setDefault(&s.Timeout.Duration, 2*time.Minute)
	setDefault(&s.Alarms.Unverified, &metav1.Duration{Duration: 24 * time.Hour})
	if schedule, err := s.schedule(); err == nil && s.Jitter == nil {
		first := schedule.Next(time.Now())
		s.Jitter = &metav1.Duration{Duration: min(schedule.Next(first).Sub(first)/jitterPart, jitterAtMost)}
	}
}

// Repository is the source as gitsrc takes it, with its cache in a folder.
func (c AgentConfiguration) Repository(cache string) gitsrc.Config {
	s := c.Source
	g := gitsrc.Config{URL: s.URL, Auth: s.Auth, Ref: s.Ref, Tag: s.Tag, Semver: s.Semver, Commit: s.Commit, Dir: cache, Timeout: s.Timeout.Duration,
		History: s.History, MinimumCommit: s.MinimumCommit, Limits: s.Limits, Mirrors: s.Mirrors}
	if s.Verify.Mode == signature.Required {
		g.Verify = signature.New(s.Verify)
	}
	return g
}

func (s Source) problems(wrong report) {
	placeProblems("source", s.URL, s.Auth, wrong)
	for i, m := range s.Mirrors {
		placeProblems(fmt.Sprintf("source.mirrors[%d]", i), m.URL, m.Auth, wrong)
	}
	s.targetProblems(wrong)
	wrong.all("source.verify.", s.Verify.Validate())
	if err := s.History.Validate(); err != nil {
		wrong("source.history", "%v", err)
	}
	if err := gitsrc.ValidateCommit(s.MinimumCommit); s.MinimumCommit != "" && err != nil {
		wrong("source.minimumCommit", "%v", err)
	}
	s.timeProblems(wrong)
	for field, limit := range map[string]int64{"fetchBytes": s.Limits.FetchBytes, "objects": s.Limits.Objects, "objectBytes": s.Limits.ObjectBytes,
		"fileBytes": s.Limits.FileBytes, "files": s.Limits.Files, "totalBytes": s.Limits.TotalBytes} {
		if limit < 0 {
			wrong("source.limits."+field, "is %d, must not be negative", limit)
		}
	}
}

// incompleteURL matches URLs that would be taken for a folder.
var incompleteURL = regexp.MustCompile(`^(https?:)/?([^/])`)

func placeProblems(field, url string, auth access.Config, wrong report) {
	url = withoutBlanks(field+".url", url, wrong)
	if incompleteURL.MatchString(url) {
		wrong(field+".url", "needs two slashes behind the first colon")
		url = incompleteURL.ReplaceAllString(url, "$1//$2")
	}
	address, err := remote.Parse(url)
	switch {
	case url == "":
		wrong(field+".url", "is missing: the Git repository to follow")
	case err != nil:
		wrong(field+".url", "%v", err)
		if strings.Contains(url, "@") { // the user may be in it
			return
		}
	case auth.Username == "" && address.Scheme != "ssh":
		auth.Username = address.User
	}
	wrong.all(field+".auth.", auth.Validate(address.Scheme, address.Host))
}

// withoutBlanks reports blanks around a value and returns it without them, so that the rest can be checked.
func withoutBlanks(field, value string, wrong report) string {
	meant := strings.TrimSpace(value)
	if meant != value {
		wrong(field, "has a blank at one end") // and may hold a password
	}
	return meant
}

func (s Source) targetProblems(wrong report) {
	var target gitsrc.Config
	set := 0
	for _, is := range []struct {
		field, value string
		of           *string
	}{{"ref", s.Ref, &target.Ref}, {"tag", s.Tag, &target.Tag}, {"semver", s.Semver, &target.Semver}, {"commit", s.Commit, &target.Commit}} {
		if is.value == "" {
			continue
		}
		set++
		target = gitsrc.Config{}
		*is.of = withoutBlanks("source."+is.field, is.value, wrong)
		if err := target.ValidateTarget(); err != nil {
			wrong("source."+is.field, "%v", err)
		}
	}
	if set > 1 {
		wrong("source", "ref, tag, semver and commit: only one of them can be followed")
	}
}

func (s Source) timeProblems(wrong report) {
	if _, err := s.schedule(); err != nil {
		wrong("source.schedule", "%v", err)
	}
	durations := map[string]time.Duration{"source.timeout": s.Timeout.Duration, "source.alarms.unverified": s.Alarms.Unverified.Duration, "source.alarms.age": s.Alarms.Age.Duration}
	if s.Jitter != nil {
		durations["source.jitter"] = s.Jitter.Duration
	}
	for field, duration := range durations {
		if duration < 0 {
			wrong(field, "is %s, must not be negative", duration)
		}
	}
	if s.Jitter != nil && s.Jitter.Duration > longestJitter {
		wrong("source.jitter", "is %s, must be at most %s: so long after its start the agent may not poll Git", s.Jitter.Duration, longestJitter)
	}
	if s.Timeout.Duration > longestTimeout {
		wrong("source.timeout", "is %s, must be at most %s: so long a server that hangs keeps manual changes from being undone", s.Timeout.Duration, longestTimeout)
	}
}

// Schedule says when to poll Git. It turns the parser's panic, on a time zone of "0", into an error, and refuses a
// schedule that never comes, such as 30 February.
func (c AgentConfiguration) Schedule() (cron.Schedule, error) { return c.Source.schedule() }

func (s Source) schedule() (schedule cron.Schedule, err error) {
	defer func() {
		if recover() != nil {
			err = fmt.Errorf("is %q, which is no schedule; write one like \"@every 30s\" or \"*/5 * * * *\"", s.Schedule)
		}
	}()
	schedule, err = cron.ParseStandard(s.Schedule)
	if err != nil {
		return nil, fmt.Errorf("is %q, which is no schedule: %w; write one like \"@every 30s\" or \"*/5 * * * *\"", s.Schedule, err)
	}
	if schedule.Next(time.Now()).IsZero() {
		return nil, fmt.Errorf("is %q, a time that never comes", s.Schedule)
	}
	return schedule, nil
}
