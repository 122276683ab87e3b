package state

import "slices"

// ListFollowedPlainHTTP returns those of the given URLs from which the node of a state directory already takes unsigned
// commits over plain HTTP. Releases up to 0.11.0 record no URLs, and follow any, so all URLs count if such a release has
// accepted the last commit.
func ListFollowedPlainHTTP(dir string, urls []string) ([]string, error) {
	all, err := readAccepted(dir)
	if err != nil {
		return nil, err
	}
	if all.PlainHTTP != nil {
		return slices.DeleteFunc(slices.Clone(urls), func(url string) bool { return !slices.Contains(all.PlainHTTP, url) }), nil
	}
	if all.Accepted == nil { // As in LoadAccepted, the confirmed commit substitutes for a missing file.
		if state, err := Read(dir); err != nil || state.Confirmed == nil {
			return nil, err
		}
	}
	return urls, nil
}

// HasRecordedPlainHTTP reports whether SaveAccepted has stored exactly these URLs.
func (s *Store) HasRecordedPlainHTTP(urls []string) bool {
	all, _ := readAccepted(s.dir) // LoadAccepted reports the error.
	return all.PlainHTTP != nil && slices.Equal(all.PlainHTTP, urls)
}
