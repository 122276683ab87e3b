package fleet

import (
	"regexp"
	"slices"
)

// These limits keep AnnotationOverview small. A post-quantum recipient has 1,959 bytes.
const (
	maxRecipients     = 4
	maxRecipientBytes = 2000
)

// Setup describes an agent's configuration to anyone who can read Nodes.
type Setup struct {
	// Recipients lists the public keys of the node's identities, as they are written in .sops.yaml.
	Recipients []string `json:"recipients,omitempty"`
	// RequiresSignatures is true if the node applies only signed commits or tags.
	RequiresSignatures bool `json:"requiresSignatures,omitempty"`
	// IsMonitored is true if the node exports metrics or sends events to a receiver.
	IsMonitored bool `json:"monitored,omitempty"`
	// CanBackUp is false if the configuration denies the agent access to etcd.
	CanBackUp            bool `json:"canBackUp,omitempty"`
	HasBackupSchedule    bool `json:"hasBackupSchedule,omitempty"`
	HasBackupDestination bool `json:"hasBackupDestination,omitempty"`
}

// recipientPattern matches one public key without a comment. People paste recipients into .sops.yaml, where a comma, a
// quote or a line break would add another one.
var recipientPattern = regexp.MustCompile(`^(age1[0-9a-z]{58,}|ssh-(ed25519|rsa) AAAA[0-9A-Za-z+/]+=*)$`)

// describeSetup returns nil if the caller has provided no description.
func (c *Cluster) describeSetup() *Setup {
	if c.config.DescribeSetup == nil {
		return nil
	}
	setup := c.config.DescribeSetup()
	setup.Recipients = limitRecipients(setup.Recipients)
	return &setup
}

// limitRecipients returns the first few recipients that are well-formed.
func limitRecipients(recipients []string) []string {
	recipients = slices.DeleteFunc(slices.Clone(recipients), func(recipient string) bool {
		return len(recipient) > maxRecipientBytes || !recipientPattern.MatchString(recipient)
	})
	return recipients[:min(len(recipients), maxRecipients)]
}

// Recipients returns the public keys that the member has published for itself.
func (m Member) Recipients() []string {
	if m.Overview.Setup == nil {
		return nil
	}
	return m.Overview.Setup.Recipients
}
