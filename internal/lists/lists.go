// Package lists has the operations on slices that several packages need and the standard library lacks.
package lists

import (
	"fmt"
	"slices"
	"strings"
)

// Map returns the result of convert for each item, or nil if there are no items.
func Map[T, U any](items []T, convert func(T) U) []U {
	var converted []U
	for _, item := range items {
		converted = append(converted, convert(item))
	}
	return converted
}

// AppendUnique appends an item unless the list already contains it.
func AppendUnique[T comparable](list []T, item T) []T {
	if slices.Contains(list, item) {
		return list
	}
	return append(list, item)
}

// Abbreviate replaces the items beyond limit with one that counts them, using a format such as "and %d more". It does not
// modify items.
func Abbreviate(items []string, limit int, format string) []string {
	if len(items) <= limit {
		return items
	}
	return append(slices.Clone(items[:limit]), fmt.Sprintf(format, len(items)-limit))
}

// JoinFirst names the first limit items and counts the others, as in "a, b, c and 2 more".
func JoinFirst(items []string, limit int) string {
	if len(items) <= limit {
		return strings.Join(items, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(items[:limit], ", "), len(items)-limit)
}
