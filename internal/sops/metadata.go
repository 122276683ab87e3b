package sops

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// metadata holds the fields that sops stores in a file next to its values.
type metadata struct {
	mac, lastModified string
	macOnlyEncrypted  bool
	rule              rule
	recipients        []recipient
}

// recipient is an age recipient of a file. key is the file's data key, encrypted for that recipient.
type recipient struct{ name, key string }

// keyServices maps metadata fields to the names of the other key services that sops supports.
var keyServices = map[string]string{
	"kms": "AWS KMS", "gcp_kms": "Google Cloud KMS", "azure_kv": "Azure Key Vault", "hckms": "Huawei Cloud KMS",
	"hc_vault": "HashiCorp Vault", "pgp": "PGP",
}

var errNotEncrypted = errors.New("is not encrypted with sops: run `sops encrypt --in-place` on it, " +
	"and rotate its secrets, because they remain readable in the Git history")

// newMetadata parses the value of the "sops" key.
func newMetadata(raw any) (m metadata, err error) {
	n, ok := raw.(*node)
	if !ok || n.isList {
		return m, errNotEncrypted
	}
	fields := map[string]string{}
	// others lists the key services other than age that can decrypt the file.
	var others []string
	for _, e := range n.entries {
		switch v := e.value.(type) {
		case nil, comment:
		case *node:
			if others, err = m.addRecipients(e.key, v, others); err != nil {
				return m, err
			}
		default:
			text, _, err := marshalScalar(v)
			if err != nil {
				return m, err
			}
			fields[e.key] = string(text)
		}
	}
	if err := m.readFields(fields); err != nil {
		return m, err
	}
	if len(m.recipients) > 0 {
		return m, nil
	}
	if len(others) == 0 {
		return m, errors.New("has no recipients")
	}
	slices.Sort(others)
	return m, fmt.Errorf("is encrypted for %s, but perch supports only age: add the nodes' age recipients to .sops.yaml and run `sops updatekeys` on the file",
		strings.Join(slices.Compact(others), " and "))
}

// addRecipients parses a list of recipients. It records age recipients in m and appends the names of other key services
// to others. Newer versions of sops may add key services, which are recognized by their encrypted key.
func (m *metadata) addRecipients(field string, list *node, others []string) ([]string, error) {
	for _, e := range list.entries {
		item, _ := e.value.(*node)
		if field == "key_groups" {
			return nil, errors.New("has a data key that is split across key groups (Shamir's secret sharing), which is not supported: " +
				"remove key_groups from .sops.yaml and run `sops updatekeys` on the file")
		}
		if item == nil || !list.isList {
			return nil, newUnknownMetadataError(field)
		}
		r := recipient{item.stringValue("recipient"), item.stringValue("enc")}
		switch {
		case r.key == "":
			return nil, newUnknownMetadataError(field)
		case field == "age":
			m.recipients = append(m.recipients, r)
		case keyServices[field] != "":
			others = append(others, keyServices[field])
		default:
			others = append(others, field)
		}
	}
	return others, nil
}

// stringValue returns the value of key if it is a string, and an empty string otherwise.
func (n *node) stringValue(key string) string {
	for _, e := range n.entries {
		if text, ok := e.value.(string); ok && e.key == key {
			return text
		}
	}
	return ""
}

func (m *metadata) readFields(fields map[string]string) (err error) {
	ruleField := ""
	for field, text := range fields {
		_, isRule := ruleKinds[field]
		switch {
		case text == "":
		case isRule && ruleField != "":
			return errors.New("has more than one encryption rule in its metadata")
		case isRule:
			ruleField = field
		case field == "mac":
			m.mac = text
		case field == "lastmodified":
			m.lastModified = text
		case field == "mac_only_encrypted":
			if m.macOnlyEncrypted, err = strconv.ParseBool(text); err != nil {
				return newUnknownMetadataError(field)
			}
		case field != "version" && field != "shamir_threshold":
			return newUnknownMetadataError(field)
		}
	}
	if m.mac == "" {
		return errNotEncrypted
	}
	if ruleField == "" {
		ruleField = "unencrypted_suffix"
		fields[ruleField] = "_unencrypted"
	}
	m.rule, err = newRule(ruleField, fields[ruleField])
	return err
}

// newUnknownMetadataError returns the error for an unrecognized metadata field. Such a field is rejected because it
// could change the meaning of the file.
func newUnknownMetadataError(field string) error {
	return fmt.Errorf("has unsupported metadata field %.40q: it was written by a newer version of sops or edited manually", field)
}

// unflatten converts metadata from a flat format to the nested form used in YAML. Flat formats store a recipient's key
// in a field such as age__list_0__map_enc.
func unflatten(flat *node) *node {
	n := &node{}
	items := map[string]*node{}
	for _, e := range flat.entries {
		text, _ := e.value.(string)
		e.value = strings.ReplaceAll(text, `\n`, "\n")
		path, key, nested := strings.Cut(e.key, "__map_")
		if !nested {
			n.entries = append(n.entries, e)
			continue
		}
		if items[path] == nil {
			items[path] = &node{}
			field, _, _ := strings.Cut(path, "__list_")
			n.entries = append(n.entries, entry{key: field, value: &node{isList: true, entries: []entry{{value: items[path]}}}})
		}
		e.key = key
		items[path].entries = append(items[path].entries, e)
	}
	return n
}
