package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/perch-gitops/perch/sync/control"
	"github.com/perch-gitops/perch/sync/state"
)

// maintenanceEvent is one line of the response to a request for maintenance. Exactly one field is set, and any but Waiting ends it.
type maintenanceEvent struct {
	Waiting string                 `json:"waiting,omitempty"`
	Refusal string                 `json:"refusal,omitempty"`
	Error   string                 `json:"error,omitempty"`
	Result  *control.CommandResult `json:"result,omitempty"`
}

// serveMaintenance keeps a request for maintenance pending as long as its connection is open.
func (h handler) serveMaintenance(w http.ResponseWriter, r *http.Request) {
	node, body, ok := h.readRequest(w, r)
	if !ok {
		return
	}
	_, _ = io.Copy(io.Discard, io.LimitReader(r.Body, maxRequestBytes)) // The server notices a disconnection only after the body.
	send := func(event maintenanceEvent) error {
		setWriteDeadline(w)
		return errors.Join(json.NewEncoder(w).Encode(event), http.NewResponseController(w).Flush())
	}
	w.Header().Set("Content-Type", "application/x-ndjson")
	request := node.NewMaintenanceRequest(body.Reason, body.Alone)
	request.KeepsPods = body.KeepPods
	before := state.ReadHolds(node.Dir, node.HoldFile)
	var result control.CommandResult
	err := request.CheckHolds(before) // The agent may be busy for minutes.
	if err == nil {
		result, err = h.AwaitMaintenance(r.Context(), request, h.RequestSync, func(reason string) { _ = send(maintenanceEvent{Waiting: reason}) })
	}
	switch {
	case errors.As(err, new(*control.ConflictError)):
		_ = send(maintenanceEvent{Refusal: err.Error()})
	case err != nil && r.Context().Err() != nil: // The client sees the end of the connection, if it is still there.
	case err != nil:
		_ = send(maintenanceEvent{Error: err.Error()})
	case send(maintenanceEvent{Result: &result}) != nil && before.Node == nil: // The command has ended at the last moment.
		if _, err := node.ReleaseMaintenance(request.Reason); err != nil {
			h.Log.WithError(err).Error("failed to release a maintenance whose command has ended")
		}
		h.RequestSync()
	}
}

// AwaitMaintenance returns once the node is held for a maintenance, and calls onWait with each reason to wait. Canceling ctx withdraws
// the request.
func (c *Client) AwaitMaintenance(ctx context.Context, request Request, onWait func(reason string)) (control.CommandResult, error) {
	body, err := json.Marshal(request)
	if err != nil {
		return control.CommandResult{}, err
	}
	response, err := c.sendRequest(ctx, http.MethodPost, "/v1/maintenance", body)
	if err != nil {
		return control.CommandResult{}, c.wrapConnectionError(ctx, err)
	}
	defer response.Body.Close() //nolint:errcheck // The body is only read.
	if response.StatusCode != http.StatusOK {
		data, _ := io.ReadAll(io.LimitReader(response.Body, maxResponseBytes)) // The status suffices without it.
		return control.CommandResult{}, c.responseError(response, data)
	}
	for decoder := json.NewDecoder(response.Body); ; {
		var event maintenanceEvent
		switch err := decoder.Decode(&event); {
		case err != nil:
			return control.CommandResult{}, c.wrapConnectionError(ctx, err)
		case event.Result != nil:
			return *event.Result, nil
		case event.Refusal != "":
			return control.CommandResult{}, fmt.Errorf("%w: %s", ErrRefused, event.Refusal)
		case event.Error != "":
			return control.CommandResult{}, errors.New(event.Error)
		}
		onWait(event.Waiting)
	}
}
