package urls

import "testing"

func TestHideSecrets(t *testing.T) {
	for text, want := range map[string]string{
		"path: https://ann:hunter2@host/data # mine": "path: https://xxxxx@host/data # mine",
		`Get "HTTP://token@host:80/a": refused`:      `Get "HTTP://xxxxx@host:80/a": refused`,
		"http://ann:a/b@c@host/data":                 "http://xxxxx@host/data",
		"{packed: {path: https://host/d?sig=1&t=2}}": "{packed: {path: https://host/d?xxxxx}}",
		`{"a":"https://host/d?a=1\u0026b=2","c":3}`:  `{"a":"https://host/d?xxxxx","c":3}`,
		"s3://key:secret@bucket/data":                "s3://xxxxx@bucket/data",
		"https://host/acme/tiny@main":                "https://host/acme/tiny@main",
		"ssh://ann@host:22, or ann@host?":            "ssh://ann@host:22, or ann@host?",
	} {
		if got := HideSecrets(text); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
