package desired

import (
	"github.com/bulkhead-firewall/bulkhead/api"
	"github.com/bulkhead-firewall/bulkhead/gossip"
	"github.com/bulkhead-firewall/bulkhead/internal/node/platform/store"
	"github.com/bulkhead-firewall/bulkhead/internal/text/advice"
	"github.com/bulkhead-firewall/bulkhead/internal/text/command"
	"github.com/bulkhead-firewall/bulkhead/policy"
)

// modeText returns the text of a mode in a lineage, which is also its name in a command.
func modeText(mode *policy.Mode) string {
	if mode == nil {
		return api.ModeDefault
	}
	return mode.String()
}

// switchText returns the text of the emergency switch in a lineage.
func switchText(on bool) string {
	if on {
		return "on"
	}
	return "off"
}

// endsUnseenSwitch reports whether a record is the one with which [Masks] turns off the switch of a given time. That
// happens if a node sets the mode of all services without having seen the switch; otherwise it turns the switch off itself.
func endsUnseenSwitch(rec gossip.Record, switched gossip.Timestamp) bool {
	return rec.ID() == SwitchID && rec.Time == switched+1
}

// reportLostMode raises an alert for a lost write of a mode or of the emergency switch, unless the winner has its value.
func (st *State) reportLostMode(w lostWrite) {
	own := w.own.Recent[0].Text
	if own == w.winning.Recent[0].Text {
		return
	}

	repeats := map[string]command.Command{
		switchText(true):  command.AllModes(policy.Learn.String()),
		switchText(false): command.Lift(),
	}
	for _, mode := range []string{api.ModeDefault, policy.Learn.String(), policy.AlertMode.String(), policy.Enforce.String()} {
		repeats[mode] = command.Mode(w.winner.Key, mode)
		if w.winner.Key == AllServices {
			repeats[mode] = command.AllModes(mode)
		}
	}
	for text, repeat := range repeats {
		if store.HashOf(text) != own {
			continue
		}

		// A return to the default can only block more, unless it replaces the mode enforce.
		replacesEnforce := w.winning.Recent[0].Text == store.HashOf(policy.Enforce.String())
		blocks := text == policy.Enforce.String() || text == switchText(false) || text == api.ModeDefault && !replacesEnforce
		again := advice.Advice{Command: repeat.String(), Purpose: advice.Open}
		if blocks {
			again.Purpose = advice.Enforce
		}
		if w.winner.ID() != SwitchID && w.winner.Key != AllServices {
			again.Services = []string{w.winner.Key}
		}
		st.alertLost(w, "the later change applies", remedy{"to repeat it", []advice.Advice{again}})
	}
}
