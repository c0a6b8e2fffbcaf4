package cairnstore

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"time"
)

// Submission describes work on many objects inside of the store.
type Submission struct {
	Kind          string `json:"kind"`
	Specification any    `json:"specification"`
	Name          string `json:"name,omitempty"`
	Share         int    `json:"share,omitempty"`
	Report        any    `json:"report,omitempty"`
}

// Job is the state of a job.
type Job struct {
	Name, Kind, Status, Problem       string
	Objects, Bytes, Skipped, Failures int64
	// Ended is zero until the job has ended.
	Ended time.Time
}

// SubmitJob submits a job.
func (c *Client) SubmitJob(ctx context.Context, submission Submission) (job Job, err error) {
	// With a name, a request that is repeated cannot submit a second job.
	isNamed, random := submission.Name != "", make([]byte, 6)
	if _, err := rand.Read(random); err != nil {
		return job, err
	}
	if !isNamed {
		submission.Name = submission.Kind + "-" + hex.EncodeToString(random)
	}
	got, err := c.exchange(ctx, call{method: "POST", path: "/v1/jobs"}, submission, &job)
	if got.status == 409 && !isNamed {
		return c.Job(ctx, submission.Name)
	}
	return job, err
}

// Jobs returns all jobs that the user may see.
func (c *Client) Jobs(ctx context.Context) ([]Job, error) {
	var all struct{ Jobs []Job }
	_, err := c.exchange(ctx, call{method: "GET", path: "/v1/jobs"}, nil, &all)
	return all.Jobs, err
}

func (c *Client) job(ctx context.Context, method, path string) (job Job, err error) {
	_, err = c.exchange(ctx, call{method: method, path: "/v1/jobs/" + path}, nil, &job)
	return job, err
}

// Job returns the state of a job.
func (c *Client) Job(ctx context.Context, name string) (Job, error) { return c.job(ctx, "GET", name) }

// WaitForJob returns a job once it has ended. Its Status and Failures say how.
func (c *Client) WaitForJob(ctx context.Context, name string) (Job, error) {
	for {
		job, err := c.Job(ctx, name)
		if err != nil || !job.Ended.IsZero() {
			return job, err
		}
		if err := pause(ctx, 500*time.Millisecond); err != nil {
			return job, err
		}
	}
}

// PauseJob pauses a job after its current step.
func (c *Client) PauseJob(ctx context.Context, name string) (Job, error) {
	return c.job(ctx, "POST", name+"/pause")
}

// ResumeJob resumes a job that is paused or has failed.
func (c *Client) ResumeJob(ctx context.Context, name string) (Job, error) {
	return c.job(ctx, "POST", name+"/resume")
}

// CancelJob ends a job after its current step.
func (c *Client) CancelJob(ctx context.Context, name string) (Job, error) {
	return c.job(ctx, "POST", name+"/cancel")
}
