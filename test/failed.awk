# Reduces the output of go test, with or without -v, to the failed tests and their messages.
FNR == 1 { delete messages; now = "" }
/^=== (RUN|NAME|CONT|PAUSE) / { now = $3; failed = 0; next }
/^ *--- (PASS|SKIP): / { now = ""; failed = 0; next }
/^ *--- FAIL: / { print; printf "%s", messages[$3]; delete messages[$3]; now = ""; failed = 1; next }
/^(FAIL|panic:|fatal error:|WARNING: DATA RACE|make: \*\*\*|.*: not formatted)/ { print; next }
/^ +[A-Za-z0-9_]+_test\.go:[0-9]+: / {
  if (failed) print substr($0, 1, 1000)
  else messages[now] = substr(messages[now] substr($0, 1, 1000) "\n", 1, 8000)
}
