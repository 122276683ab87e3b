package sops

import (
	"encoding/binary"
	"hash"
	"strconv"
)

// digester hashes a tree of values.
type digester struct{ hash hash.Hash }

// add hashes each string with a length prefix, so that different trees never produce the same input.
func (d digester) add(texts ...string) {
	for _, text := range texts {
		d.hash.Write(binary.AppendUvarint(nil, uint64(len(text))))
		d.hash.Write([]byte(text))
	}
}

func (d digester) addValue(value any) error {
	switch v := value.(type) {
	case nil:
		d.add("null")
	case comment:
		d.add("comment", v.text, strconv.FormatBool(v.inline))
	case *node:
		d.add("node", strconv.FormatBool(v.isList), strconv.Itoa(len(v.entries)))
		for _, e := range v.entries {
			d.add(e.key)
			if err := d.addValue(e.value); err != nil {
				return err
			}
		}
	default:
		text, kind, err := marshalScalar(v)
		d.add(kind, string(text))
		return err
	}
	return nil
}
