# test/lint.sh runs these linters on new code only. `make lint` runs go vet and staticcheck on all code, so they are not
# enabled here.
version: "2"

linters:
  default: none
  enable:
    - errcheck
    - errchkjson
    - forbidigo
    - gosec
    - nilerr
  settings:
    forbidigo:
      forbid:
        - pattern: ^time\.Sleep$
          msg: Use a wait that a context can cancel.
    gosec:
      excludes:
        - G104 # errcheck reports unchecked errors.
        - G304 # perch reads the files that its configuration and arguments name.
        - G703 # This is the taint-analysis form of G304.
  exclusions:
    presets:
      - std-error-handling
    rules:
      # Tests sleep, run programs and create world-readable files by design.
      - path: (_test\.go$|^test/|^internal/testing/|/golden/)
        linters: [forbidigo, gosec]
      # These helpers assert the outcome themselves, and return the error only for further checks.
      - path: ^(sync/rollout|gitsrc)/\w+_test\.go$
        source: \b(m\.apply|fetchError|refusedAfter)\(
        linters: [errcheck]
      # Git's object and pack formats use SHA-1.
      - path: ^gitsrc/
        text: "^G(401|505):"
        linters: [gosec]

issues:
  max-issues-per-linter: 0
  max-same-issues: 0

run:
  allow-parallel-runners: true
  relative-path-mode: cfg
