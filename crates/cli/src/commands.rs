//! The list of all commands, in the order of the help.
//!
//! A command is a type with its arguments, and a function `fn(&Global, &Arguments) -> Result<()>`. The type's doc
//! comment is the help text, and its attributes carry the examples and the other facts in [`crate::declaration`].

mod about;
mod access;
mod accounts;
mod analyze;
mod api;
mod apply;
mod archive;
mod assign;
mod attach;
pub mod audit;
mod auth;
mod background;
mod container;
mod contexts;
mod create;
mod credentials;
mod ctl;
mod data_loss;
mod delete;
mod doctor;
mod enforcement;
mod env;
mod events;
mod hibernate;
mod history;
mod import;
mod instances;
mod internet;
mod keys;
mod kv;
mod login;
mod logs;
mod members;
mod migrate;
mod offers;
mod operate;
mod policy;
mod prometheus;
mod recover;
mod reference;
mod release;
mod relocate;
mod renew;
mod report;
mod rescue;
mod resize;
mod restore;
mod serve;
mod serving;
mod settings;
pub mod shutdown;
mod silence;
mod slow;
mod snapshot;
mod status;
mod store;
mod stored;
mod tasks;
mod top;
mod undo;
mod upgrade;
mod usage;
mod wait;

use anyhow::Result;

use crate::{Global, declaration::Group};

/// Defines `Command` and its dispatch. A title is the heading under which the help lists those commands.
macro_rules! commands {
    (
        $($title:literal { $($(#[$attribute:meta])* $name:ident($arguments:ty) => $run:path,)+ })+
        hidden { $($(#[$hidden_attribute:meta])* $hidden:ident($hidden_arguments:ty) => $hidden_run:path,)+ }
    ) => {
        #[derive(Debug, clap::Subcommand)]
        pub enum Command {
            $($($(#[$attribute])* #[command(add = Group($title))] $name($arguments),)+)+
            $($(#[$hidden_attribute])* #[command(hide = true)] $hidden($hidden_arguments),)+
        }

        impl Command {
            pub fn run(&self, global: &Global) -> Result<()> {
                match self {
                    $($(Self::$name(arguments) => $run(global, arguments),)+)+
                    $(Self::$hidden(arguments) => $hidden_run(global, arguments),)+
                }
            }
        }
    };
}

commands! {
    "Get started" {
        Serve(serve::Serve) => serve::run,
        Login(login::Login) => login::login,
        Create(create::Create) => create::run,
        #[command(subcommand)]
        Kv(kv::Kv) => kv::run,
        Credentials(credentials::Credentials) => credentials::run,
        Console(login::Console) => login::console,
    }
    "Inspect" {
        Status(status::Status) => status::run,
        List(instances::List) => instances::list,
        Get(instances::Get) => instances::get,
        Members(members::Members) => members::list,
        Top(top::Top) => top::run,
        Slow(slow::Slow) => slow::run,
        Analyze(analyze::Analyze) => analyze::run,
        History(history::History) => history::run,
        Alarm(members::Alarm) => members::alarms,
        Events(events::Events) => events::run,
        Logs(logs::Logs) => logs::run,
        Tasks(tasks::Tasks) => tasks::run,
        Wait(wait::Wait) => wait::wait,
    }
    "Change" {
        Apply(apply::Apply) => apply::apply,
        Diff(apply::Diff) => apply::diff,
        Resize(resize::Resize) => resize::resize,
        Upgrade(upgrade::Upgrade) => upgrade::upgrade,
        Downgrade(upgrade::Downgrade) => upgrade::downgrade,
        Settings(settings::Settings) => settings::run,
        Cancel(tasks::Cancel) => tasks::cancel,
        AcceptLoss(data_loss::AcceptLoss) => data_loss::accept,
        Hibernate(hibernate::Hibernate) => hibernate::hibernate,
        Wake(hibernate::Wake) => hibernate::wake,
        Delete(delete::Delete) => delete::delete,
    }
    "Maintain and repair" {
        Restart(operate::Restart) => operate::restart,
        MoveLeader(operate::MoveLeader) => operate::move_leader,
        Defrag(operate::Defrag) => operate::defrag,
        Compact(operate::Compact) => operate::compact,
        Disarm(attach::Disarm) => attach::disarm,
        Pause(operate::Pause) => operate::pause,
        Resume(operate::Resume) => operate::resume,
        Recover(recover::Recover) => recover::recover,
        Shutdown(shutdown::Shutdown) => shutdown::run,
    }
    "Back up and monitor" {
        Backup(snapshot::Backup) => snapshot::backup,
        Restore(restore::Restore) => restore::run,
        Undo(undo::Undo) => undo::run,
        #[command(subcommand)]
        Snapshot(snapshot::Snapshots) => snapshot::run,
        #[command(subcommand)]
        Archive(archive::Archive) => archive::run,
        #[command(subcommand)]
        BackupPolicy(policy::Policies) => policy::run,
        #[command(subcommand)]
        Store(store::Stores) => store::run,
        #[command(subcommand)]
        Prometheus(prometheus::Prometheus) => prometheus::run,
        #[command(subcommand)]
        Silence(silence::Silence) => silence::run,
    }
    "Move in and out" {
        Import(import::Import) => import::run,
        Attach(attach::Attach) => attach::attach,
        #[command(subcommand)]
        Migrate(migrate::Migrate) => migrate::run,
        Assign(assign::Assign) => assign::run,
        Release(release::Release) => release::run,
    }
    "Control access" {
        #[command(subcommand)]
        Auth(auth::Auth) => auth::run,
        #[command(subcommand)]
        Internet(internet::Internet) => internet::run,
        #[command(subcommand)]
        Access(access::Access) => access::run,
        #[command(subcommand)]
        Account(accounts::Command) => accounts::run,
        #[command(subcommand)]
        Audit(audit::Audit) => audit::run,
        Protect(recover::Protect) => recover::protect,
    }
    "Resources" {
        Versions(offers::Versions) => offers::versions,
        Subnets(offers::Subnets) => offers::subnets,
        Quota(offers::Quota) => offers::quota,
        Usage(usage::Usage) => usage::run,
        Renew(renew::Renew) => renew::renew,
    }
    "Tools" {
        Ctl(ctl::Ctl) => ctl::run,
        Env(env::Env) => env::run,
        #[command(subcommand)]
        Context(contexts::Contexts) => contexts::run,
        Whoami(login::Whoami) => login::whoami,
        #[command(subcommand)]
        Api(api::Api) => api::run,
        Doctor(doctor::Command) => doctor::run,
        Report(report::Report) => report::run,
        Completions(about::Completions) => about::completions,
        Version(about::Version) => about::version,
    }
    hidden {
        Manual(about::Manual) => about::manual,
        Reference(reference::Reference) => reference::print,
        Endpoint(background::Endpoint) => background::endpoint,
        Agent(background::Agent) => background::agent,
        #[command(subcommand)]
        Pod(background::Pod) => background::pod,
        AgentCertificates(background::AgentCertificates) => background::agent_certificates,
        Archiver(background::Archiver) => background::archiver,
        MetricsProxy(background::MetricsProxy) => background::metrics_proxy,
        ExecSession(background::ExecSession) => background::exec_session,
    }
}
