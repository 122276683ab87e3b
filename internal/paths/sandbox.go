package paths

// hiddenDirs lists the directories that ProtectHome= and PrivateTmp= hide from the perch service. See systemd.exec(5).
var hiddenDirs = []string{"/root", "/home", "/run/user", "/tmp", "/var/tmp"}

// FindHiddenDir returns the home or temporary directory that contains a path and that the perch service cannot see, or
// an empty string.
func FindHiddenDir(name string) string {
	for _, dir := range hiddenDirs {
		if IsWithin(name, dir) {
			return dir
		}
	}
	return ""
}
