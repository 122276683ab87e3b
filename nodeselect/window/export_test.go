package window

// SetLookupHook registers f to be called for each day and zone offset lookup. These lookups dominate the cost of
// evaluating windows.
func (ws Windows) SetLookupHook(f func()) {
	for i := range ws.windows {
		ws.windows[i].schedule.onLookup = f
	}
}
