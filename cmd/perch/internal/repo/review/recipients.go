package review

import (
	"bytes"
	"iter"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"

	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/internal/sops"
	"github.com/perch-gitops/perch/render/configmap"
)

const (
	// maxListedRecipients and maxRecipientBytes keep a warning readable. An age key fits, but an RSA key does not.
	maxListedRecipients = 3
	maxRecipientBytes   = 100
)

// mountID identifies a mounted file in several revisions, even if it is renamed in the repository.
type mountID struct {
	target    targetID
	pod, path string
}

// warnAboutLostRecipients warns about the encrypted files that a key can no longer open. The recipients are not part of any
// digest, so nothing else shows such a change. The repository does not say which keys belong to nodes.
func warnAboutLostRecipients(c *comparison) {
	if c.before == nil {
		return
	}
	byName := map[string]*configmap.EncryptedFile{}
	byMount := map[mountID][]*configmap.EncryptedFile{} // Several volumes of a Pod may have the same path.
	for mount, file := range c.before.listEncryptedFiles() {
		byName[file.Name] = file
		byMount[mount] = append(byMount[mount], file)
	}
	isCompared := map[[2]string]bool{}
	for mount, file := range c.after.listEncryptedFiles() {
		old := byName[file.Name]
		if old == nil && len(byMount[mount]) == 1 {
			old = byMount[mount][0]
		}
		if old == nil || isCompared[[2]string{old.Name, file.Name}] {
			continue
		}
		isCompared[[2]string{old.Name, file.Name}] = true
		c.compareRecipients(old, file, "a node without another key for this Secret can neither restore nor update its files")
	}
}

// compareRecipients adds a warning with the given impact if a file loses a recipient.
func (c *comparison) compareRecipients(before, after *configmap.EncryptedFile, impact string) {
	if lost := listLostRecipients(before, after); len(lost) > 0 {
		c.warnings.add(Finding{File: after.Name, Message: "loses the " + english.PluralWord(len(lost), "recipient", "") + " " +
			describeRecipients(lost) + "; " + impact + "; unless that is intended, correct .sops.yaml, and run `sops updatekeys` on the file"})
	}
}

// listEncryptedFiles yields the encrypted files that the targets mount.
func (f *Fleet) listEncryptedFiles() iter.Seq2[mountID, *configmap.EncryptedFile] {
	return func(yield func(mountID, *configmap.EncryptedFile) bool) {
		for _, result := range f.Results {
			for _, m := range result.Manifests {
				for _, volume := range m.Volumes {
					for _, file := range volume.Files {
						if file.Encrypted != nil && !yield(mountID{target: result.id(), pod: m.File, path: file.Path}, file.Encrypted) {
							return
						}
					}
				}
			}
		}
	}
}

func listLostRecipients(before, after *configmap.EncryptedFile) []string {
	if bytes.Equal(before.Text, after.Text) {
		return nil
	}
	old, oldErr := sops.ListRecipients(before.Name, before.Text)
	kept, newErr := sops.ListRecipients(after.Name, after.Text)
	if oldErr != nil || newErr != nil {
		return nil // Rendering rejects such a file.
	}
	kept = lists.Map(kept, trimKeyComment)
	return slices.DeleteFunc(lists.Map(old, trimKeyComment), func(key string) bool { return slices.Contains(kept, key) })
}

// trimKeyComment removes the comment of an SSH key, which follows its type and its data.
func trimKeyComment(recipient string) string {
	words := strings.Fields(recipient)
	return strings.Join(words[:min(len(words), 2)], " ")
}

func describeRecipients(recipients []string) string {
	shortened := lists.Map(recipients, func(key string) string { return sanitize.TruncateMiddle(sanitize.OneLine(key), maxRecipientBytes) })
	return lists.JoinFirst(shortened, maxListedRecipients)
}
