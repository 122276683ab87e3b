package sops

import (
	"encoding/binary"
	"hash"
	"strconv"
)

type digest struct{ hash hash.Hash }

// add writes texts with their lengths, so that no two trees look alike.
func (d digest) add(texts ...string) {
	for _, text := range texts {
		d.hash.Write(binary.AppendUvarint(nil, uint64(len(text))))
		d.hash.Write([]byte(text))
	}
}

func (d digest) value(value any) error {
	switch v := value.(type) {
	case nil:
		d.add("null")
	case comment:
		d.add("comment", v.text, strconv.FormatBool(v.inline))
	case *node:
		d.add("node", strconv.FormatBool(v.list), strconv.Itoa(len(v.entries)))
		for _, e := range v.entries {
			d.add(e.key)
			if err := d.value(e.value); err != nil {
				return err
			}
		}
	default:
		text, kind, err := asText(v)
		d.add(kind, string(text))
		return err
	}
	return nil
}
