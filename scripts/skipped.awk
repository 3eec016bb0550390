# Prints the skipped tests with their reasons, from the output of go test -v. It leaves out those that are
# skipped only for being long or short.

/^=== (RUN|NAME|CONT|PAUSE) / { test = $3; next }
/^ *--- SKIP: / { if (!($3 in long)) print "skipped " $3 ": " reason[$3]; next }
/^(ok|FAIL)[ \t]/ { split("", long); split("", reason); next } # the end of a package
/long test: set DLNODE_LONG_TESTS|short test: make test runs it/ { long[test] = 1 }
/^ +[^ -]/ { sub(/^ +/, ""); reason[test] = $0 }
