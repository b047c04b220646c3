//! A pool of processes that run a user's model. A request carries the model's state, so any process
//! can answer it, and each thread of a search gets its own.

use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use parking_lot::{Mutex, MutexGuard};
use serde::de::DeserializeOwned;
use tribunal_adapter::CommandLine;
use tribunal_adapter::model_process::ModelProcess;
use tribunal_checker::model::{
    Access, Model, ModelInterface, ModelOperation, ModelState, StepReply, StepRequest,
};

use super::protocol::{Hello, HelloReply, Request, StepLine, VERSION};

pub struct ModelProgram {
    command: CommandLine,
    folder: PathBuf,
    /// The program's reply to `hello`, as the first process gave it.
    description: OnceLock<Result<Description, String>>,
    idle: Mutex<Vec<ModelProcess>>,
}

/// Everything that a program says about itself.
pub struct Description {
    pub interface: ModelInterface,
    pub has_client: bool,
    pub files: Vec<PathBuf>,
}

impl ModelProgram {
    pub fn new(command: CommandLine, folder: &Path) -> ModelProgram {
        ModelProgram {
            command,
            folder: folder.to_owned(),
            description: OnceLock::new(),
            idle: Mutex::default(),
        }
    }

    /// Starts the first process, unless that was done before.
    pub fn describe(&self) -> Result<&Description, String> {
        let description = self.description.get_or_init(|| {
            let (process, hello) = self.start_process()?;
            self.idle().push(process);
            Ok(Description {
                files: hello
                    .files
                    .iter()
                    .map(|file| self.folder.join(file))
                    .collect(),
                has_client: hello.client,
                interface: ModelInterface {
                    initial: ModelState::new(&hello.state, hello.saved),
                    operations: hello.operations,
                },
            })
        });
        description.as_ref().map_err(String::clone)
    }

    /// Returns the interface of the program's model. Fails if all of its operations are reads, or
    /// if an eventual read has parameters. An *eventual read* is sent only after the heal, and
    /// repeated until it is right.
    pub fn interface(&self) -> Result<&ModelInterface, String> {
        let interface = &self.describe()?.interface;
        let changes = |it: &ModelOperation| !it.access.is_read();
        if !interface.operations.iter().any(changes) {
            let why = "has no operation that changes its state; pass its class to `serve`, with a \
                       public method for each operation";
            return Err(self.mistake(why));
        }

        let has_arguments =
            |it: &&ModelOperation| it.access == Access::Eventually && !it.parameters.is_empty();
        if let Some(read) = interface.operations.iter().find(has_arguments) {
            let place = read.place.as_ref();
            let place = place.map_or(String::new(), |place| format!("{place}: "));
            return Err(format!(
                "{place}`{}` is marked `eventually`, so Tribunal sends it without arguments; remove \
                 its parameters, and let it answer for the whole key",
                read.name
            ));
        }
        Ok(interface)
    }

    /// Sends a request to an idle process, or to a new one.
    pub fn request<R: DeserializeOwned>(&self, request: &Request<'_>) -> Result<R, String> {
        let initial = &self.describe()?.interface.initial;
        let idle = self.idle().pop();
        let mut process = match idle {
            Some(process) => process,
            None => self.start_another(initial)?,
        };

        let reply = process.request(&request.to_line());
        // After an error, the process is dropped rather than returned to the pool.
        let reply = reply.map_err(|why| self.mistake(&why))?;
        self.idle().push(process);
        Ok(reply)
    }

    /// Formats an error that names the program. `what` is the rest of the sentence.
    pub fn mistake(&self, what: &str) -> String {
        format!("the model `{}` {what}", super::shown(&self.command))
    }

    /// Starts a further process, and checks that it has the same initial state as the first.
    fn start_another(&self, initial: &ModelState) -> Result<ModelProcess, String> {
        let (process, hello) = self.start_process()?;
        // `saved` is the model's private form of the state. Comparisons ignore it, so leave it out.
        let other = ModelState::new(&hello.state, None);
        if other != *initial {
            let (first, second) = (initial.text(), other.text());
            let what = format!(
                "began with {first:.200} the first time, and with {second:.200} the second"
            );
            return Err(self.mistake(&what));
        }
        Ok(process)
    }

    fn start_process(&self) -> Result<(ModelProcess, Hello), String> {
        let request = Request::Hello { version: VERSION }.to_line();
        let started = ModelProcess::start(&self.command, &self.folder, &request);
        match started.map_err(|why| self.mistake(&why))? {
            (process, HelloReply::HelloOk(hello)) if hello.version == VERSION => {
                Ok((process, hello))
            }
            (_, HelloReply::HelloOk(Hello { version, .. })) => Err(self.mistake(&format!(
                "speaks version {version} of the protocol, not {VERSION}"
            ))),
            (_, HelloReply::Error(error)) => {
                Err(self.mistake(&format!("failed at its start: {error}")))
            }
        }
    }

    fn idle(&self) -> MutexGuard<'_, Vec<ModelProcess>> {
        self.idle.lock()
    }
}

/// A model's program, behind the checker's trait `Model`.
pub struct SharedModel(pub Arc<ModelProgram>);

impl Model for SharedModel {
    fn interface(&self) -> Result<&ModelInterface, String> {
        self.0.interface()
    }

    fn step(&self, request: &StepRequest<'_>) -> Result<StepReply, String> {
        let reply: StepLine = self.0.request(&Request::step(request))?;
        Ok(reply.into())
    }
}
