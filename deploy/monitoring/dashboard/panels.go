package main

import (
	"strconv"

	"github.com/grafana/grafana-foundation-sdk/go/cog"
	"github.com/grafana/grafana-foundation-sdk/go/common"
	"github.com/grafana/grafana-foundation-sdk/go/dashboard"
	"github.com/grafana/grafana-foundation-sdk/go/prometheus"
	"github.com/grafana/grafana-foundation-sdk/go/stat"
	"github.com/grafana/grafana-foundation-sdk/go/statetimeline"
	"github.com/grafana/grafana-foundation-sdk/go/timeseries"
)

// row is a line of panels with a title.
type row struct {
	title  string
	panels []cog.Builder[dashboard.Panel]
}

// Sizes in units of the grid, which is 24 wide.
const (
	third      = 8
	eighth     = 3
	statHeight = 4
	height     = 8
)

// now shows one number.
func now(title, unit, about, expr string) *stat.PanelBuilder {
	return stat.NewPanelBuilder().Title(title).Description(about).Unit(unit).Datasource(source).Span(eighth).Height(statHeight).
		ColorMode(common.BigValueColorModeNone).GraphMode(common.BigValueGraphModeNone).Orientation(common.VizOrientationAuto).
		ReduceOptions(common.NewReduceDataOptionsBuilder().Calcs([]string{"lastNotNull"})).NoValue("-").
		WithTarget(prometheus.NewDataqueryBuilder().Expr(expr).Instant().RefId("A"))
}

// curves shows lines over time. Each query comes with its legend.
func curves(title, unit, about string, queries ...[2]string) *timeseries.PanelBuilder {
	p := timeseries.NewPanelBuilder().Title(title).Description(about).Unit(unit).Datasource(source).Span(third).Height(height).
		FillOpacity(10).ShowPoints(common.VisibilityModeNever).
		Tooltip(common.NewVizTooltipOptionsBuilder().Mode(common.TooltipDisplayModeMulti).Sort(common.SortOrderDescending))
	for i, q := range queries {
		p.WithTarget(prometheus.NewDataqueryBuilder().Expr(q[0]).LegendFormat(q[1]).Range().RefId(string(rune('A' + i))))
	}
	return p
}

// stacked makes the lines of a panel add up.
func stacked(p *timeseries.PanelBuilder) *timeseries.PanelBuilder {
	return p.Min(0).FillOpacity(60).LineWidth(0).Stacking(common.NewStackingConfigBuilder().Mode(common.StackingModeNormal))
}

// states are the states of a node, in the order of the numbers that stand for them in the timeline. A node that doesn't answer has
// none, and leaves a gap.
var states = []struct{ name, color string }{
	{"starting", "light-blue"}, {"waiting", "orange"}, {"copying", "yellow"}, {"training", "green"}, {"evaluating", "blue"}, {"finished", "purple"},
	{"standby", "light-purple"},
}

// timeline shows the state of each node over time.
func timeline(title, about string) *statetimeline.PanelBuilder {
	expr, texts := "", map[string]dashboard.ValueMappingResult{}
	for i, s := range states {
		number := strconv.Itoa(i)
		if i > 0 {
			expr += " + "
		}
		expr += number + ` * max by (node_name) (dlnode_node_state{run="$run", node_name=~"$node", state="` + s.name + `"})`
		texts[number] = dashboard.ValueMappingResult{Text: &s.name, Color: &s.color, Index: cog.ToPtr(int32(i))}
	}
	return statetimeline.NewPanelBuilder().Title(title).Description(about).Datasource(source).Span(24).Height(height).
		Mappings([]dashboard.ValueMapping{{ValueMap: &dashboard.ValueMap{Type: dashboard.MappingTypeValueToText, Options: texts}}}).
		ShowValue(common.VisibilityModeNever).
		WithTarget(prometheus.NewDataqueryBuilder().Expr(expr).LegendFormat("{{node_name}}").Range().RefId("A"))
}
