package sample

import (
	"github.com/dlnode/dlnode/observe"
	"github.com/dlnode/dlnode/train/report"
)

// Markup is a run in which all names that users can choose are markup.
func Markup() observe.Run {
	const name = `<img src=x onerror=alert(1)>`
	r := Until(Digits(), 5000)
	r.Name, r.Classes = name, []string{name, "1", "2", "3", "4", "5", "6", "7", "8", "9"}
	r.Events[0].Text, r.Events[0].Kind = name, string(report.EventLost)
	r.Nodes[0].Name, r.Layers[0].Name = name, name
	r.Settings = map[string]any{name: name}
	r.Samples.Samples[0] = observe.Prediction{Sample: name, Text: name, Label: name, Output: []observe.Choice{{Class: name, Value: 1}}, Right: new(true)}
	return r
}
