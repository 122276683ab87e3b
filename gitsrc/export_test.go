package gitsrc

// BlobsRead returns how many files were read from the store that c is in.
func BlobsRead(c *Commit) int { return c.files.cache.blobsRead }

// SetPacks sets how many downloads the cache of s collects.
func SetPacks(s *Source, n int) { s.reclonePacks = n }

// Urgent and MaxTrailers are how a message is read.
var Urgent = isUrgent

const MaxTrailers = maxTrailerMessageBytes
