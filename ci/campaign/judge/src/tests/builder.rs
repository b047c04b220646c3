//! Builds the plan, the record and the folder of a run that never took place.

use std::fs;
use std::ops::Range;
use std::time::{Duration, Instant};

use serde_json::json;
use tempfile::TempDir;
use tribunal_adapter::Completion;
use tribunal_histories::recorder::Recorder;
use tribunal_histories::{Kind, Value};
use tribunal_nemesis::schedule::{Schedule, ScheduledFault, Targets};
use tribunal_nemesis::{Edge, Node, Notice};
use tribunal_plan::Plan;
use tribunal_plan::folder::RunFolder;
use tribunal_plan::testing::resolved;
use tribunal_record::course::{Breakdown, Course, MissedReads};
use tribunal_record::executions::{Execution, TestEnd, TestStage};
use tribunal_record::fault_times::faults_during;
use tribunal_record::machine::{MachineLog, MachineSample};
use tribunal_record::meter::{NO_FAULT, OpSample};
use tribunal_record::recovery::{Lapse, OperationKind};
use tribunal_record::test_record::TestRecord;
use tribunal_record::timeline::Timeline;
use tribunal_record::uptime::LoadUptime;
use tribunal_record::{ClientRecord, RunRecord, testing};
use tribunal_report::phase::Phase;
use tribunal_report::run::RunReport;

use crate::live::LiveResult;
use crate::verdict::judge_run;

const MANIFEST: &str = r#"
    version = 1
    name = "mine"
    nodes = 3
    operations = ["read", "write"]
    node.command = ["true"]
    node.ports = [7000]
    client.command = ["true"]
"#;

/// The phases after the start. Each lasts for `PHASE_TIME`.
pub const PHASES: [Phase; 8] = [
    Phase::Load,
    Phase::MinorityDown,
    Phase::Heal,
    Phase::Recovery,
    Phase::Agreement,
    Phase::FinalReads,
    Phase::Digests,
    Phase::Check,
];
pub const PHASE_TIME: Duration = Duration::from_secs(20);

/// The time between two requests, too short for an outage. The nodes take turns to get each kind of
/// operation.
const REQUEST_INTERVAL_MS: usize = 50;

/// An operation of the load.
pub struct Request {
    pub f: &'static str,
    pub node: Node,
    /// The second of the load in which the request is sent and answered.
    pub second: u64,
}

pub struct RecordBuilder {
    pub plan: Plan,
    pub record: RunRecord,
    pub live: Option<LiveResult>,
    pub folder: RunFolder,
    /// The value that the read returns. The history is a write of 1, and then that read.
    pub value_read: i64,
    /// The text of the operations that fail.
    pub error: String,
    is_failing: fn(&Request) -> bool,
    _out: TempDir,
}

/// A valid run of three nodes, without faults.
pub fn run() -> RecordBuilder {
    run_of("")
}

/// Like `run`, with more lines in the system's manifest.
pub fn run_of(manifest: &str) -> RecordBuilder {
    run_in(tempfile::tempdir().unwrap(), manifest)
}

/// Like `run_of`, with the run's folder in `out`.
pub fn run_in(out: TempDir, manifest: &str) -> RecordBuilder {
    fs::write(
        out.path().join("system.toml"),
        format!("{MANIFEST}{manifest}"),
    )
    .unwrap();
    let plan = resolved(json!({ "system": out.path(), "seed": 1, "faults": "none" })).unwrap();

    let origin = Instant::now();
    let mut timeline = Timeline::new(origin, origin, origin);
    for (index, phase) in (0..).zip(PHASES) {
        timeline.enter_at(phase, origin + index * PHASE_TIME);
    }

    let record = RunRecord {
        schedule: Schedule::default(),
        timeline,
        course: Course {
            recovered: Some(Duration::from_millis(10)),
            unanswered: Some(Vec::new()),
            ..Course::default()
        },
        clients: ClientRecord {
            has_final_reads: true,
            ..ClientRecord::default()
        },
        nodes: Default::default(),
        tests: None,
        findings: Default::default(),
        machine: MachineLog {
            samples: Vec::new(),
            cores: 2,
        },
        cpu: Default::default(),
    };
    RecordBuilder {
        folder: RunFolder::create(out.path(), &plan).unwrap(),
        plan,
        record,
        live: None,
        value_read: 1,
        error: "out of order".to_owned(),
        is_failing: |_| false,
        _out: out,
    }
}

/// A run whose manifest has a test, with one execution for each of `ends`.
pub fn run_with_tests(ends: &[(TestStage, TestEnd)]) -> RecordBuilder {
    let execute = |&(stage, end): &(TestStage, TestEnd)| Execution {
        name: "test".to_owned(),
        stage,
        node: 1,
        began: Duration::from_secs(1),
        ended: Duration::from_secs(3),
        end,
        may_hang: false,
        how: format!("{end:?}"),
        last_line: None,
        output: None,
    };

    let mut run = run_of("test.command = ['true']");
    run.record.tests = Some(TestRecord {
        plan: run.plan.find_tests().unwrap().unwrap().into(),
        executions: ends.iter().map(execute).collect(),
        has_skipped_finally: false,
        knows_node_files: false,
        after_heal: Default::default(),
    });
    run
}

/// The final reads of a node that had served, and then stayed silent.
pub fn silence_of(node: Node) -> MissedReads {
    MissedReads {
        node,
        reads: 4,
        first: "`read` of key 1".to_owned(),
        why: Some("out of order".to_owned()),
        refused: false,
        slow: false,
        served: true,
    }
}

impl RecordBuilder {
    pub fn with(mut self, change: impl FnOnce(&mut RecordBuilder)) -> Self {
        change(&mut self);
        self
    }

    pub fn course(self, change: impl FnOnce(&mut Course)) -> Self {
        self.with(|run| change(&mut run.record.course))
    }

    /// Lets these operations of the load fail with `out of order`.
    pub fn failing(self, is_failing: fn(&Request) -> bool) -> Self {
        RecordBuilder { is_failing, ..self }
    }

    pub fn missing(self, reads: MissedReads) -> Self {
        self.course(|course| course.unanswered.get_or_insert_default().push(reads))
    }

    /// Lets a kind of operation break the rule for recovery throughout the load.
    pub fn lapsed(self, kind: OperationKind, node: Option<Node>) -> Self {
        let lapse = Lapse {
            is_total: kind == OperationKind::Read && node.is_none(),
            was_reliable: kind != OperationKind::Named("cas".to_owned()),
            kind,
            node,
            time: Duration::ZERO..PHASE_TIME,
            last_error: self.error.clone(),
            has_hung: false,
            is_under_fault: false,
        };
        let after = Some("the scenario stall".to_owned());
        self.course(|it| it.breakdown = Some(Breakdown::of_lapse(lapse, after)))
    }

    /// Adds a fault on n2 that was asked for, took effect and was healed.
    pub fn fault(mut self, kind: &str, seconds: Range<u64>) -> Self {
        let [began, healed] = [seconds.start, seconds.end].map(Duration::from_secs);
        let mut report = testing::report(self.record.course.faults.len() as u64, kind);
        report.times.began_ns = began.as_nanos() as u64;
        // End the fault just before the next second begins.
        report.times.heal_began_ns = Some(healed.as_nanos() as u64 - 1);
        report.times.healed_ns = report.times.heal_began_ns;

        self.plan.faults.kinds.0.push(report.fault);
        let scheduled =
            ScheduledFault::new(report.fault, began, healed - began, Targets::Nodes(vec![2]));
        self.record.schedule.faults.push(scheduled);
        self.record.clients.exposure.on_notice(&Notice {
            fault: report.id,
            kind: report.fault,
            edge: Edge::Begin,
            value: Value::Null,
            time_ns: report.times.began_ns,
            report: report.clone(),
        });
        self.course(|course| course.faults.push(report))
    }

    /// Stalls the harness for half of a phase.
    pub fn stalled_in(mut self, phase: Phase) -> Self {
        self.record.machine.samples.push(MachineSample {
            time: self.record.timeline.time_of(phase..=phase).unwrap(),
            stalled: PHASE_TIME / 2,
            threads: Default::default(),
        });
        self
    }

    pub fn judge(mut self) -> RunReport {
        self.count_load();
        self.write_history();

        let judging = judge_run(&self.plan, &self.record, self.live.as_ref(), &self.folder);
        let runtime = tokio::runtime::Builder::new_current_thread()
            .build()
            .unwrap();
        runtime.block_on(judging).unwrap().report
    }

    fn count_load(&mut self) {
        let operations = Vec::from_iter(self.plan.load.operations());
        let times_ms = (0..PHASE_TIME.as_millis() as u64).step_by(REQUEST_INTERVAL_MS);
        for (at_ms, node) in times_ms.zip((1..=self.plan.system.nodes).cycle()) {
            for f in &operations {
                self.count_operation(f, node, Duration::from_millis(at_ms));
            }
        }

        let RunRecord {
            course, clients, ..
        } = &mut self.record;
        let load = Duration::ZERO..PHASE_TIME;
        course.uptime = Some(LoadUptime::measure(
            &self.plan,
            &clients.meter,
            &course.faults,
            load,
        ));

        for missed in course.unanswered.iter().flatten() {
            let refusal = Completion::Fail(missed.why.clone().unwrap_or_default());
            clients
                .meter
                .last_responses
                .record(missed.node, &refusal, false);
        }
    }

    fn count_operation(&mut self, f: &'static str, node: Node, at: Duration) {
        let RunRecord {
            course, clients, ..
        } = &mut self.record;
        let fault = faults_during(&course.faults, at, at).pop();
        let met = Vec::from_iter(fault.map(|it| it.id));

        let second = at.as_secs();
        let is_ok = !(self.is_failing)(&Request { f, node, second });
        let completion = if is_ok {
            clients.exposure.record_success(&met, at, at);
            Completion::Ok(Value::Null)
        } else {
            Completion::Fail(self.error.clone())
        };

        clients.exposure.record_operation(&met, &completion, at);
        clients.meter.record_at_node(node, &completion, is_ok);
        clients.meter.record(&OpSample {
            f,
            is_write: f != "read",
            refusable: false,
            phase: Phase::Load,
            conditions: &[fault.map_or(NO_FAULT, |it| it.fault.name()).to_owned()],
            at,
            latency: Duration::ZERO,
            completion: &completion,
        });
    }

    fn write_history(&self) {
        let header = self.plan.load.workload.header(Value::Null);
        let recorder = Recorder::create(&self.folder.history(), &header).unwrap();
        for (f, argument, result) in [
            ("write", Value::Int(1), Value::Int(1)),
            ("read", Value::Null, Value::Int(self.value_read)),
        ] {
            let invoked = recorder
                .invoke(0, f, Some(&Value::Int(1)), &argument, None)
                .unwrap();
            recorder
                .complete(invoked, Kind::Ok, &result, None, None)
                .unwrap();
        }
    }
}
