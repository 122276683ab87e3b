// Package checkflags tests perch validate --check-flags with real podman, real components and a registry on loopback.
package checkflags
