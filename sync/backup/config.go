package backup

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"filippo.io/age"
	"filippo.io/age/agessh"
	"github.com/robfig/cron/v3"

	"github.com/perch-gitops/perch/internal/headroom"
	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/sync/backup/store"
)

const (
	// RecommendedSchedule is the schedule that `perch setup` configures.
	RecommendedSchedule = "0 */6 * * *"
	// defaultKeep covers two days of that schedule.
	defaultKeep = 8
)

// Config is the section "backup" of the agent configuration.
type Config struct {
	// Schedule is a cron expression. If it is empty, only `perch etcd backup` takes backups.
	Schedule string `json:"schedule,omitempty"`
	// Retention applies to the state directory, and to each destination that has none of its own.
	Retention Retention `json:"retention,omitzero"`
	// Recipients lists the age or SSH public keys to which the copies are encrypted.
	Recipients   []string      `json:"recipients,omitempty"`
	Destinations []Destination `json:"destinations,omitempty"`
	// Exclude lists mounted files and directories that backups leave out without a warning. Manifests, the files that flags name,
	// the keys beside those, and the kubelet's files are saved anyway.
	Exclude []string `json:"exclude,omitempty"`
}

// Retention limits the backups of this node in one place. A backup is removed if it exceeds either limit.
type Retention struct {
	// Count is the number of backups to keep. Zero means no limit. It defaults to 8, unless Age is set.
	Count *int `json:"count,omitempty"`
	// Age is how long a backup is kept. Zero means no limit.
	Age Duration `json:"age,omitzero"`
}

// maxCount returns the number of backups to keep, or zero if there is no limit.
func (r Retention) maxCount() int {
	switch {
	case r.Count != nil:
		return *r.Count
	case r.Age.Duration == 0:
		return defaultKeep
	default:
		return 0
	}
}

// IsShorterThan reports whether r has a limit that other lacks, or a lower one, so that it may remove a backup that other keeps.
// Two retentions can each be shorter than the other. An empty one counts as the default, and not as that of the node.
func (r Retention) IsShorterThan(other Retention) bool {
	return isLowerLimit(r.maxCount(), other.maxCount()) || isLowerLimit(r.Age.Duration, other.Age.Duration)
}

// isLowerLimit compares two limits, of which zero means none.
func isLowerLimit[T int | time.Duration](limit, other T) bool {
	return limit > 0 && (other == 0 || limit < other)
}

// Duration is a duration that may start with a number of days, as in "30d" or "1d12h".
type Duration struct{ time.Duration }

var daysPattern = regexp.MustCompile(`^([0-9]{1,5})d([0-9].*)?$`)

// UnmarshalJSON implements json.Unmarshaler.
func (d *Duration) UnmarshalJSON(data []byte) error {
	var text string
	if err := json.Unmarshal(data, &text); err != nil {
		return err
	}
	hours := text
	if match := daysPattern.FindStringSubmatch(text); match != nil {
		days, _ := strconv.Atoi(match[1]) // The pattern admits only small numbers.
		hours = strconv.Itoa(24*days) + "h" + match[2]
	}
	var err error
	if d.Duration, err = time.ParseDuration(hours); err != nil {
		return fmt.Errorf("must be a duration such as 30d or 12h, got %q", text)
	}
	return nil
}

// MarshalJSON implements json.Marshaler.
func (d Duration) MarshalJSON() ([]byte, error) { return json.Marshal(d.String()) }

// Destination is a place for encrypted copies. Either Directory or S3 is set.
type Destination struct {
	Directory string    `json:"directory,omitempty"`
	S3        *store.S3 `json:"s3,omitempty"`
	Retention Retention `json:"retention,omitzero"`
	// IsFromGit is true if the fleet file has set this destination, and not the node's own file.
	IsFromGit bool `json:"-"`
}

// String returns the name of the destination, which is its path or its URL.
func (d Destination) String() string { return d.open(headroom.Disk{}).String() }

func (d Destination) open(space headroom.Disk) store.Store {
	if d.S3 != nil {
		return *d.S3
	}
	return store.Share{Directory: store.Directory{Path: filepath.Clean(d.Directory), CheckSpace: space.Check}}
}

// Validate returns the problems that do not depend on this machine, except those of the schedule.
func (c Config) Validate() (problems strictyaml.Problems) {
	c.Retention.validate("retention.", &problems)
	for i, text := range c.Recipients {
		_, err := parseRecipient(text)
		problems.AddError(fmt.Sprintf("recipients[%d]", i), err)
	}
	if len(problems) == 0 && len(c.Destinations)+len(c.Recipients) > 0 {
		_, err := c.encrypt(io.Discard)
		problems.AddError("recipients", err)
	}
	for i, path := range c.Exclude {
		if !filepath.IsAbs(path) || strings.ContainsAny(path, "*?") {
			problems.Add(fmt.Sprintf("exclude[%d]", i), "must be an absolute path without wildcards, got %q", path)
		}
	}
	for i, d := range c.Destinations {
		field := fmt.Sprintf("destinations[%d]", i)
		d.Retention.validate(field+".retention.", &problems)
		switch {
		case (d.S3 == nil) == (d.Directory == ""):
			problems.Add(field, "must have either directory or s3")
		case slices.ContainsFunc(c.Destinations[:i], func(other Destination) bool { return other.String() == d.String() }):
			problems.Add(field, "repeats an earlier destination")
		case d.S3 != nil:
			for _, p := range d.S3.Validate() {
				problems.Add(field+".s3."+p.Field, "%s", p.Message)
			}
		case !filepath.IsAbs(d.Directory):
			problems.Add(field+".directory", "must be an absolute path, got %q", d.Directory)
		}
	}
	return problems
}

func (r Retention) validate(prefix string, problems *strictyaml.Problems) {
	if count := r.maxCount(); count < 0 {
		problems.Add(prefix+"count", "must be at least 1, or 0 for no limit, got %d", count)
	}
	if r.Age.Duration < 0 {
		problems.Add(prefix+"age", "must not be negative, got %s", r.Age.Duration)
	}
}

// parseRecipient does not quote the text in its error, because that may be a private key.
func parseRecipient(text string) (age.Recipient, error) {
	text = strings.TrimSpace(text)
	if strings.Contains(strings.ToUpper(text), "AGE-SECRET-KEY-") || strings.Contains(text, "PRIVATE KEY") {
		return nil, errors.New("is a private key, which must not be on this node; use its public key, which `age-keygen -y` prints")
	}
	//lint:ignore SA1019 Existing keys must keep working, although they are not post-quantum.
	if recipient, err := agessh.ParseRecipient(text); err == nil {
		return recipient, nil
	}
	//lint:ignore SA1019 Existing keys must keep working, although they are not post-quantum.
	if recipients, err := age.ParseRecipients(strings.NewReader(text)); err == nil && len(recipients) == 1 {
		return recipients[0], nil
	}
	return nil, errors.New("must be one public key that starts with age1, ssh-ed25519 or ssh-rsa")
}

// encrypt returns a writer that encrypts to all recipients.
func (c Config) encrypt(w io.Writer) (io.WriteCloser, error) {
	if len(c.Recipients) == 0 {
		return nil, errors.New("is required with destinations, because a backup holds the cluster's CA keys; " +
			"run `age-keygen` on another machine, and list its public key")
	}
	var recipients []age.Recipient
	for _, text := range c.Recipients {
		recipient, err := parseRecipient(text)
		if err != nil {
			return nil, err
		}
		recipients = append(recipients, recipient)
	}
	return age.Encrypt(w, recipients...)
}

// hashRecipients returns a value that identifies the set of recipients.
func (c Config) hashRecipients() string {
	return hashBytes([]byte(strings.Join(slices.Sorted(slices.Values(c.Recipients)), "\n")))
}

// nextBackup returns when the backup after last is due on a node that is offset from the schedule.
func nextBackup(schedule cron.Schedule, last time.Time, offset time.Duration) time.Time {
	// A cron expression is in the node's time zone, and a stored time is in UTC.
	return schedule.Next(last.Add(-offset).Local()).Add(offset)
}
