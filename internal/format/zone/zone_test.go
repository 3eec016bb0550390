package zone

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/testutil/fuzz"
)

func TestTheDatabaseIsThatOfItsNumericsVersion(t *testing.T) {
	const want = "26c145e812dc0940366dd11034f48292f603492752a2cf92058ec859010983dd"
	if got := fmt.Sprintf("%x", sha256.Sum256([]byte(archive))); got != want {
		t.Errorf("the archive has the SHA-256 %s; another database needs a numerics rule", got)
	}
}

// stored returns the text form of a zone's rules.
func stored(t *testing.T, name string) []byte {
	t.Helper()
	rules, err := RulesOf(name, numerics.Newest)
	if err != nil {
		t.Fatal(err)
	}
	text, err := rules.MarshalText()
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func TestTheRulesOfEveryZoneCanBeStored(t *testing.T) {
	files, err := database()
	if err != nil || len(files) < 500 {
		t.Fatal(len(files), err)
	}
	for name := range files {
		if name == "UTC" {
			continue
		}
		if err := new(Rules).UnmarshalText(stored(t, name)); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestStoredRulesCoverThePastAndTheFuture(t *testing.T) {
	var rules Rules
	if err := rules.UnmarshalText(stored(t, "Europe/Berlin")); err != nil {
		t.Fatal(err)
	}
	for year, want := range map[int]int{1945: 3, 1975: 1, 2024: 2, 2300: 2} {
		if got := time.Date(year, 7, 1, 0, 0, 0, 0, time.UTC).In(rules.Location()).Hour(); got != want {
			t.Errorf("July %d is %d hours ahead of UTC, want %d", year, got, want)
		}
	}
}

func TestInvalidRulesAreRejected(t *testing.T) {
	files, err := database()
	if err != nil {
		t.Fatal(err)
	}
	tokyo := string(files["Asia/Tokyo"])
	for file, want := range map[string]string{
		"":                   "invalid",
		tokyo[:len(tokyo)/2]: "invalid",

		strings.Repeat(tokyo, 100):                   "the limit",
		strings.Replace(tokyo, "JST-9", "JST-99", 1): "a day or more",
	} {
		err := new(Rules).UnmarshalText(base64.StdEncoding.AppendEncode(nil, []byte(file)))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// FuzzRules takes any bytes for the TZif file of a model. Accepted rules are stored again as they were.
func FuzzRules(f *testing.F) {
	files, err := database()
	if err != nil {
		f.Fatal(err)
	}
	f.Add(files["Europe/Berlin"])
	fuzz.Run(f, func(t *testing.T, file []byte) {
		var rules Rules
		text := base64.StdEncoding.EncodeToString(file)
		if rules.UnmarshalText([]byte(text)) != nil {
			return
		}
		if again, err := rules.MarshalText(); err != nil || string(again) != text {
			t.Errorf("got %s (%v)", again, err)
		}
	})
}
