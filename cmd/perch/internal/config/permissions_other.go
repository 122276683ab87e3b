//go:build !linux

package config

func checkWritableWithoutCapabilities(dir string) error { return CheckWritable(dir) }
