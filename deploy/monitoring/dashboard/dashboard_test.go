// This module checks ../dashboard.json against Grafana's own types. It is a module of its own, so that dlnode itself does not depend on
// them. The JSON file is the source: edit it to change the dashboard.

package dashboard_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"testing"

	"github.com/grafana/grafana-foundation-sdk/go/cog"
	"github.com/grafana/grafana-foundation-sdk/go/cog/plugins"
	"github.com/grafana/grafana-foundation-sdk/go/dashboard"
)

func TestTheDashboardIsOfGrafanasTypes(t *testing.T) {
	plugins.RegisterDefaultPlugins()
	have, err := os.ReadFile("../dashboard.json")
	if err != nil {
		t.Fatal(err)
	}
	if err := decode(have); err != nil {
		t.Error(err)
	}
	for _, field := range []string{"gridPos", "stacking", "templating"} {
		if err := decode(bytes.Replace(have, []byte(`"`+field+`"`), []byte(`"`+field+`s"`), 1)); err == nil {
			t.Errorf("%s was accepted with another name", field)
		}
	}
}

// decode reads a dashboard strictly, and checks its values.
func decode(b []byte) error {
	var d dashboard.Dashboard
	if err := problems(d.UnmarshalJSONStrict(b)); err != nil {
		return err
	}
	if err := json.Unmarshal(b, &d); err != nil { // what UnmarshalJSONStrict reads is incomplete
		return err
	}
	return problems(d.Validate())
}

// problems returns nil for an empty list of errors, which Grafana's functions return as an error.
func problems(err error) error {
	var all cog.BuildErrors
	if errors.As(err, &all) && len(all) == 0 {
		return nil
	}
	return err
}
