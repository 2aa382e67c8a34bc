//! Arguments of the commands about users, roles and permissions.

use std::ffi::OsString;

use clap::{Args, Subcommand};

/// The subcommands of `auth`.
#[derive(Subcommand, Debug, Clone, PartialEq)]
pub enum Auth {
    /// Enable authentication
    Enable,
    /// Disable authentication
    Disable,
    /// Print whether authentication is enabled
    Status,
}

/// Commands about users.
#[derive(Subcommand, Debug, Clone, PartialEq)]
pub enum User {
    /// Add a user: add <name or name:password>
    Add(UserAdd),
    /// Delete a user: delete <name>
    Delete(Names),
    /// Print the roles of a user: get <name>
    Get(UserGet),
    /// List the users
    List,
    /// Change the password of a user, read from stdin: passwd <name>
    Passwd(Passwd),
    /// Grant a role to a user: grant-role <name> <role>
    GrantRole(Names),
    /// Revoke a role from a user: revoke-role <name> <role>
    RevokeRole(Names),
}

/// User or role names as positional arguments. Their number depends on the command.
#[derive(Args, Debug, Clone, PartialEq)]
pub struct Names {
    /// User or role names
    #[arg(value_name = "NAME")]
    pub arguments: Vec<String>,
}

#[derive(Args, Debug, Clone, PartialEq)]
pub struct UserAdd {
    /// Name, or name:password
    #[arg(value_name = "NAME")]
    pub arguments: Vec<String>,
    /// Ask for the password twice
    #[arg(long, default_value = "true", default_missing_value = "true",
        num_args = 0..=1, require_equals = true, action = clap::ArgAction::Set)]
    pub interactive: bool,
    /// The password
    #[arg(long, default_value = "")]
    pub new_user_password: String,
    /// Create the user without a password, for logins with a client certificate
    #[arg(long)]
    pub no_password: bool,
}

#[derive(Args, Debug, Clone, PartialEq)]
pub struct UserGet {
    /// Name of the user
    #[arg(value_name = "NAME")]
    pub arguments: Vec<String>,
    /// Print the permissions of the roles as well
    #[arg(long)]
    pub detail: bool,
}

#[derive(Args, Debug, Clone, PartialEq)]
pub struct Passwd {
    /// Name of the user
    #[arg(value_name = "NAME")]
    pub arguments: Vec<String>,
    /// Ask for the password twice
    #[arg(long, default_value = "true", default_missing_value = "true",
        num_args = 0..=1, require_equals = true, action = clap::ArgAction::Set)]
    pub interactive: bool,
}

/// Commands about roles.
#[derive(Subcommand, Debug, Clone, PartialEq)]
pub enum Role {
    /// Add a role: add <name>
    Add(Names),
    /// Delete a role: delete <name>
    Delete(Names),
    /// Print the permissions of a role: get <name>
    Get(Names),
    /// List the roles
    List,
    /// Grant a permission: grant-permission <name> <read, write or readwrite> <key> [endkey]
    GrantPermission(Permission),
    /// Revoke a permission: revoke-permission <name> <key> [endkey]
    RevokePermission(Permission),
}

#[derive(Args, Debug, Clone, PartialEq)]
pub struct Permission {
    /// Role name, permission type (only when granting), key, and optional end of the range
    #[arg(value_name = "ARGUMENT")]
    pub arguments: Vec<OsString>,
    /// All keys with this prefix
    #[arg(long)]
    pub prefix: bool,
    /// All keys greater than or equal to the given key
    #[arg(long)]
    pub from_key: bool,
}
