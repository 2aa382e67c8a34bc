//! Owns the mutated copy of the tree and its build.

use std::collections::BTreeMap;
use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, OnceLock, PoisonError};
use std::thread;

use crate::build::{self, Edit};
use crate::error::{MutantError, Result};
use crate::mechanical;
use crate::patches::patch::{self, Misfit, Mutant};
use crate::tree::{self, Files};

const FOLDER: &str = "target/mutation";

// The options of both commands.
#[derive(Debug, Clone, Default, clap::Args)]
pub(crate) struct Options {
    /// The folder for the mutated source and its build [default: target/mutation].
    #[arg(long)]
    pub(crate) folder: Option<PathBuf>,
    /// A further folder with patches. The build contains all patches, so a change of this option builds again.
    #[arg(long, value_name = "FOLDER")]
    patches: Vec<PathBuf>,
    /// `dev` builds sooner, and `mutation` runs faster [default: `dev` for patches, otherwise `mutation`].
    #[arg(long, value_parser = ["dev", "mutation"])]
    profile: Option<String>,
    /// Parallel searches [default: the number of processors].
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..))]
    jobs: Option<u16>,
}

/// The mutants that a build lacks, by their ids.
pub(crate) type Misfits = BTreeMap<u32, Misfit>;

/// The copy of the tree in which mutants are built.
#[derive(Debug)]
pub struct Workshop {
    pub(crate) tree: PathBuf,
    pub(crate) folder: PathBuf,
    /// Read once, so that later edits cannot move the bytes of a mutant.
    pub(crate) files: Files,
    pub(crate) patches: Vec<Mutant>,
    /// The mechanical mutants of the build. `None` stands for the default sample.
    pub(crate) sample: Option<Vec<mechanical::Mutant>>,
    pub(crate) profile: String,
    jobs: usize,
    built: OnceLock<Misfits>,
    _lock: fs::File,
}

impl Workshop {
    /// Locks the copy of the workspace. Fails with `Busy` if another process holds the lock.
    pub fn open() -> Result<Self> {
        Self::with(&Options::default(), "dev")
    }

    pub(crate) fn with(options: &Options, profile: &str) -> Result<Self> {
        let real = |path: &Path| fs::canonicalize(path).map_err(MutantError::at(path));
        let tree = real(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../.."))?;
        let folder = options.folder.clone().unwrap_or_else(|| tree.join(FOLDER));
        fs::create_dir_all(&folder).map_err(MutantError::at(&folder))?;
        let (folder, lock) = (real(&folder)?, folder.join("lock"));
        let _lock = fs::File::create(&lock).map_err(MutantError::at(&lock))?;
        _lock.try_lock().map_err(|error| match error {
            fs::TryLockError::WouldBlock => MutantError::Busy { lock },
            fs::TryLockError::Error(source) => MutantError::File { path: lock, source },
        })?;
        let mut files = tree::read(&tree)?;
        if folder.starts_with(&tree) {
            // Cargo also reads the tree's file. With its flags twice, no library of the tree could be reused.
            files.remove(".cargo/config.toml");
        }
        let patches = patch::read_all(&tree, &options.patches)?;
        let profile = options.profile.as_deref().unwrap_or(profile).to_owned();
        let processors = thread::available_parallelism().map_or(1, usize::from);
        let (jobs, built) = (options.jobs.map_or(processors, usize::from), OnceLock::new());
        Ok(Self { tree, folder, files, patches, sample: None, profile, jobs, built, _lock })
    }

    pub(crate) fn program(&self) -> PathBuf {
        self.folder.join("target").join(self.profile.replace("dev", "debug")).join("scenarios")
    }

    /// Builds the simulator at the first call.
    pub(crate) fn build(&self) -> Result<&Misfits> {
        if let Some(misfits) = self.built.get() {
            return Ok(misfits);
        }
        self.compile("build").map(|misfits| self.built.get_or_init(|| misfits))
    }

    /// Runs `cargo build` or `cargo check`, and leaves out mutants until it succeeds.
    pub(crate) fn compile(&self, verb: &str) -> Result<Misfits> {
        let sample = self.sample.clone().map_or_else(|| mechanical::sample(&self.files), Ok)?;
        let mut edits: Vec<Edit> = sample.iter().map(mechanical::Mutant::edit).collect();
        let mut misfits = Misfits::new();
        // A failed attempt makes Cargo compile the package and its dependants again, so its cause is remembered. A
        // patch gets another attempt when it or the member changes.
        let list = self.folder.join("do-not-compile.json");
        let mut broken: BTreeMap<u64, String> =
            serde_json::from_slice(&fs::read(&list).unwrap_or_default()).unwrap_or_default();
        let mut keys: BTreeMap<u32, u64> = sample.iter().map(|it| (it.id, it.id.into())).collect();
        let member = hash(self.files.iter().filter(|file| file.0.starts_with("store/")));
        for patch in &self.patches {
            match self.convert(patch)? {
                Ok(own) => {
                    keys.insert(patch.id(), hash(own.iter().map(|edit| (member, &edit.text))));
                    edits.extend(own);
                }
                Err(misfit) => drop(misfits.insert(patch.id(), misfit)),
            }
        }
        let (copy, target) = (self.folder.join("source"), self.folder.join("target"));
        loop {
            let known = keys.iter().filter_map(|(id, key)| Some((*id, broken.get(key)?.clone())));
            misfits.extend(known.map(|(id, why)| (id, Misfit::DoesNotBuild(why))));
            edits.retain(|edit| !misfits.contains_key(&edit.id));
            let all = sample.len() + self.patches.len();
            eprintln!("building {} of {all} mutants", all - misfits.len());
            let files = build::mutate(&self.files, &edits);
            tree::write(&files, &copy)?;
            tree::seed_target(&self.tree, &copy, &target).map_err(MutantError::at(&target))?;
            let culprits = self.cargo(verb, &build::SIMULATOR)?.culprits(&copy, &files)?;
            if culprits.is_empty() {
                // Only a success proves that the mutants were the cause.
                let json = serde_json::to_vec(&broken).expect("the keys are numbers");
                return fs::write(&list, json).map(|()| misfits).map_err(MutantError::at(&list));
            }
            broken.extend(culprits.into_iter().map(|(id, why)| (keys[&id], why)));
        }
    }

    /// Calls `work` for the items on all processors, and `done` for one result at a time.
    pub(crate) fn in_parallel<T: Sync, R>(
        &self,
        items: &[T],
        work: impl Fn(&T) -> Result<R> + Sync,
        done: impl FnMut(&T, R) -> Result<()> + Send,
    ) -> Result<()> {
        let shared = Mutex::new((items.iter(), done));
        let lock = || shared.lock().unwrap_or_else(PoisonError::into_inner);
        let worker = || {
            let each = |item| work(item).and_then(|result| lock().1(item, result));
            std::iter::from_fn(|| lock().0.next()).try_for_each(each)
        };
        thread::scope(|scope| {
            let workers: Vec<_> = (0..self.jobs).map(|_| scope.spawn(worker)).collect();
            workers.into_iter().try_for_each(|worker| worker.join().expect("no search panics"))
        })
    }
}

fn hash(parts: impl Iterator<Item = impl Hash>) -> u64 {
    let mut hasher = DefaultHasher::new();
    parts.for_each(|part| part.hash(&mut hasher));
    hasher.finish()
}
