//! Nothing that happens to one node's files can damage the cluster or its backup.

mod copies;
mod damage;
mod matrix;
mod site;
