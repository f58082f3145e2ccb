/** Does nothing. Users' Dockerfiles and copies of install.sh run this program by its path. */
export {};
