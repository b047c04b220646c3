//! Runs the load of `tribunal up`. That command starts a cluster and keeps it running, so that the
//! user or a test suite can inject faults by hand, with further commands that come through a
//! socket.
//!
//! As in any run, the `Conductor` drives the phases and notes its observations in `course`. Its
//! field `running.live` is the handle on the nodes, and `live.run` the state that the clients
//! share. Once the user ends the load, the conductor heals all faults, waits for the recovery
//! (quiet), reads everything back, and compares the replicas (digests).
//!
//! ```text
//!   start ── up ── heal ── quiet ── final reads ── digests ── stop
//!             ▲
//!             └── `tribunal fault`, `heal`, `port` and `down`, through the socket
//! ```
//!
//! | module | holds |
//! |---|---|
//! | [`socket`], [`messages`] | both ends of the socket, and its messages |
//! | [`session`] | answers the requests |
//! | [`ordered_faults`] | the faults so far |

pub mod messages;
mod ordered_faults;
mod session;
pub mod socket;

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tribunal_cluster::workers::Workers;
use tribunal_nemesis::BoxFuture;
use tribunal_plan::types::List;
use tribunal_report::phase::Phase;
use tribunal_terminal::interrupt::Interrupt;
use tribunal_terminal::units::Time;

use self::messages::SystemOutline;
use self::session::Session;
use self::socket::ControlSocket;
use super::load::create_nemesis;
use super::{Conductor, flood, in_doubt, leaders, spawn_ticker};

/// The time to wait for the last replies. After the heal, every open request is answered at once,
/// so this only bounds a client that hangs.
const LAST_REPLIES: Duration = Duration::from_secs(2);

/// A callback that tells the user that the system is up.
pub type Announce<'a> = &'a dyn Fn(&SystemOutline) -> anyhow::Result<()>;

/// The tasks that work on the cluster while it is up.
struct SessionTasks {
    session: Arc<Session>,
    requests: JoinSet<()>,
    workers: Workers,
    /// The errors from writing the nemesis's events to the history.
    errors: UnboundedReceiver<anyhow::Error>,
}

impl Conductor<'_> {
    /// Goes through the phases of `tribunal up`, like [`Conductor::run_phases`]. Once the system is
    /// up, Ctrl-C is the usual way to end it, and skips no phase.
    pub async fn run_on_demand(
        &mut self,
        socket: ControlSocket,
        announce: Announce<'_>,
        interrupt: &mut Interrupt,
    ) -> anyhow::Result<()> {
        let is_up = tokio::select! {
            is_up = self.await_service() => is_up?,
            () = interrupt.wait() => false,
        };
        if !is_up {
            self.course.interrupted = interrupt.is_set();
            return Ok(());
        }

        let mut tasks = self.begin_session().await;
        let run = Arc::clone(&self.running.live.run);
        // Erase the progress line of the start, to make room for the announcement.
        run.progress.finish();
        announce(&tasks.session.outline())?;

        // While Tribunal's clients work, a new progress line shows their counts.
        let _ticker = self.plan.has_clients().then(|| spawn_ticker(&run));
        let requests_result = self.take_requests(socket, &mut tasks, interrupt).await;

        // Heal before returning an error, because faults on other hosts would outlast the harness.
        let heal_result = self.end_session(tasks).await;
        requests_result.and(heal_result)?;

        if !self.course.has_ended_early() {
            self.run_after_heal().await?;
        }
        Ok(())
    }

    /// Begins the load: starts the pollers, the nemesis and Tribunal's clients (`workers`), if any.
    async fn begin_session(&mut self) -> SessionTasks {
        let live = Arc::clone(&self.running.live);
        self.leaders = leaders::spawn_poller(&live).await;

        live.run.enter_phase(Phase::Load);
        // Watch for transactions that stay prepared without a decision.
        self.in_doubt = in_doubt::spawn_poller(&live);
        let (nemesis, errors) = create_nemesis(&live);
        SessionTasks {
            session: Arc::new(Session::new(&self.plan, live, nemesis, self.folder)),
            requests: JoinSet::new(),
            workers: self.spawn_workers(),
            errors,
        }
    }

    /// Serves requests until the user or a failure ends the run. One such failure is a *flood*: the
    /// nodes send each other messages without end.
    async fn take_requests(
        &mut self,
        socket: ControlSocket,
        tasks: &mut SessionTasks,
        interrupt: &mut Interrupt,
    ) -> anyhow::Result<()> {
        let (live, session) = (Arc::clone(&self.running.live), Arc::clone(&tasks.session));
        let system = self.plan.system.clone();
        let flood = flood::await_flood(&system, self.folder);
        // The clients read mostly recent keys, and would miss damage to the files of older ones. So
        // this future reads those when a node restarts with damaged files. It returns only with an
        // error.
        let damage_reads = live.damage_reads.run_during_load(&live.run);
        tokio::pin!(flood, damage_reads);

        loop {
            tokio::select! {
                connection = socket.accept() => {
                    let connection = connection.context("accept a request")?;
                    let serve: BoxFuture<'static, ()> = Box::pin(Arc::clone(&session).serve(connection));
                    tasks.requests.spawn(serve);
                }
                Some(served) = tasks.requests.join_next() => {
                    served.context("answer a request")?;
                    self.save_faults(&session)?;
                }
                Some(event) = self.running.exits.recv() => {
                    session.note_crash(&event);
                    self.course.exits.push(event);
                }

                // These events end the run.
                () = session.await_down() => return Ok(()),
                () = interrupt.wait() => return Ok(()),
                flood = &mut flood => {
                    self.course.flood = Some(flood);
                    return Ok(());
                }
                () = live.run.await_own_failure() => {
                    // The user's own model or clients have made a mistake.
                    self.course.stopped = true;
                    return Ok(());
                }

                // These events are failures of the harness.
                error = &mut damage_reads => return Err(error),
                error = tasks.workers.await_failure() => return Err(error),
                Some(error) = tasks.errors.recv() => return Err(error),
            }
        }
    }

    /// Stops the clients, heals all faults, and records them for the verdict.
    async fn end_session(&mut self, mut tasks: SessionTasks) -> anyhow::Result<()> {
        let session = &tasks.session;
        // Record what the user has said through the socket: which faults need not take effect, and
        // which of the user's own tests have failed. The verdict depends on both.
        self.course.orders = Some(session.orders());
        self.running.live.run.enter_phase(Phase::Heal);

        tasks.workers.stop();
        self.course.healing = session.nemesis.heal_all().await;
        tasks.workers.join().await?;
        let _ = timeout(LAST_REPLIES, tasks.requests.join_all()).await;

        self.collect_exits();
        self.course.faults = session.nemesis.reports();
        self.save_faults(session)?;
        tasks.errors.try_recv().map_or(Ok(()), Err)
    }

    /// Writes the faults so far to the run's folder, as if a file had scheduled them.
    fn save_faults(&mut self, session: &Session) -> anyhow::Result<()> {
        self.schedule.faults = session.scheduled_faults();
        self.plan.faults.kinds = List(self.schedule.kinds());
        self.plan.time.length = Time(session.uptime().max(self.schedule.end()));
        self.folder.save_plan(&self.plan, &self.schedule)
    }
}
