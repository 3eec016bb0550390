package access

import (
	"strings"
	"testing"
)

func TestOnlyGeneratedSecretsAreTakenLineByLine(t *testing.T) {
	a, b := strings.Repeat("0123456789abcdef", 4), strings.Repeat("fedcba98", 4)
	key := "-----BEGIN PRIVATE KEY-----\nMC4CAQAwBQYDK2VwBCIEIJ\n-----END PRIVATE KEY-----"
	for text, want := range map[string][]string{
		"":                          nil,
		" \n":                       nil,
		"my secret\n":               {"my secret"},
		a + "\n":                    {a},
		a + "\r\n\r\n" + b + "\r\n": {a, b},
		key + "\n":                  {key}, // as in the first release
		"one\ntwo":                  {"one\ntwo"},
		"one\n" + a:                 {"an error"},
	} {
		got, err := splitSecrets([]byte(text))
		if err != nil {
			got = [][]byte{[]byte("an error")}
		}
		if len(got) != len(want) {
			t.Errorf("%q: %q, want %q", text, got, want)
			continue
		}
		for i := range got {
			if string(got[i]) != want[i] {
				t.Errorf("%q: %q, want %q", text, got, want)
			}
		}
	}
}
