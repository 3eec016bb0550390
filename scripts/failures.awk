# Prints what failed tests have logged, from the output of go test -v, in which parallel tests take turns.

BEGIN { most = 40 }

# show prints the first and the last lines of a test: the cause is in the former if logs of nodes follow, else in the latter.
function show(name,    i) {
	for (i = 0; i < lines[name]; i++) {
		if (i < most || i >= lines[name] - most) print logged[name, i]
		else if (i == most) print "    ..."
	}
	lines[name] = 0
	shown = 1
}

/^=== (RUN|NAME|CONT|PAUSE) / { test = $3; next }
/^ *--- FAIL: / { print; show($3); next }
/^ *--- / { next }
/^(ok|FAIL)[ \t]/ { # the end of a package
	if ($1 == "FAIL" && !shown) show(test) # a build error, or an exit outside of a test
	if ($1 == "FAIL") print
	split("", lines); split("", logged); test = ""; shown = following = 0
	next
}
/^(panic|fatal error): |^# / { show(test); following = 2 * most }
following > 0 { following--; print; next }
{ logged[test, lines[test]++] = $0 }
