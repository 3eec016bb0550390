# Prints the last lines that each failed test has logged, from the output of go test -v, in which parallel tests take turns.
# Panics and build errors belong to no test, and are printed as they come.
BEGIN { most = 60 }
/^=== (RUN|NAME|CONT|PAUSE) / { test = $3; next }
/^ *--- FAIL: / {
	print
	for (i = lines[$3] > most ? lines[$3] - most : 0; i < lines[$3]; i++) print logged[$3, i]
	next
}
/^(panic|fatal error): |^# / { following = most }
following > 0 { following--; print; next }
/^FAIL[ \t]/ { print }
/^(ok|FAIL)[ \t]/ { split("", lines); split("", logged); next }
!/^ *--- / { logged[test, lines[test]++] = $0 }
